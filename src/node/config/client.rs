//! The file of `--command-config`: how a command secures its connections, in the keys of Kafka's admin client.

use std::path::Path;

use kraftd_security::sasl::Login;

use super::{
    ConfigError, Environment, Identity, Problem, WarningKind, login_of, problem::NOT_ASCII, sasl,
    tls::Tls, values::Values,
};

const PROTOCOL: &str = "security.protocol";

/// The certificates and credentials of a command.
pub struct ClientSecurity {
    pub tls: Option<Tls>,
    pub login: Option<Login>,
    /// Each says that the file probably does not do what was meant.
    pub warnings: Vec<String>,
}

impl ClientSecurity {
    /// Reads the file of an admin client. The file of a node will do, too.
    pub fn load(path: &Path) -> Result<ClientSecurity, ConfigError> {
        let values = Values::load(path, &[], &Environment::of_process().without_keys());
        let security = values.and_then(ClientSecurity::of);
        security.map_err(|error| error.in_file(path))
    }

    fn of(values: Values) -> Result<ClientSecurity, ConfigError> {
        // The other warnings are about the keys of a node.
        let warnings = values
            .warnings
            .iter()
            .filter(|it| it.kind != WarningKind::Other);
        let mut warnings = Vec::from_iter(warnings.map(|it| it.text.clone()));
        if values.is_set("process.roles") && !values.is_set(PROTOCOL) {
            let identity = Identity::of(values)?;
            return Ok(ClientSecurity {
                tls: Tls::to_controllers(&identity)?,
                login: login_of(&identity)?,
                warnings,
            });
        }
        if !values.is_set(PROTOCOL) && !values.all_set().keys().all(|key| key.is_ascii()) {
            let message = format!("{PROTOCOL} is not set, so the command would use plain text");
            return Err(Problem::new(message)
                .hint(format!("a key {NOT_ASCII}"))
                .into());
        }
        let protocol = values.text(PROTOCOL).unwrap_or("PLAINTEXT");
        let (has_tls, has_sasl) = match protocol.to_uppercase().as_str() {
            "PLAINTEXT" => (false, false),
            "SSL" => (true, false),
            "SASL_PLAINTEXT" => (false, true),
            "SASL_SSL" => (true, true),
            _ => {
                let message = format!("Invalid value {protocol} for configuration {PROTOCOL}");
                let hint = "use PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL";
                return Err(Problem::new(message).hint(hint).into());
            }
        };
        warnings.extend(without_protocol(&values));
        let login = has_sasl.then(|| sasl::login_of_client(&values));
        Ok(ClientSecurity {
            tls: has_tls.then(|| Tls::read(&values)).transpose()?,
            login: login.transpose()?,
            warnings,
        })
    }
}

/// Kafka's clients connect without TLS and SASL then, and so does the command.
fn without_protocol(values: &Values) -> Option<String> {
    let needs_it = |key: &&String| {
        key.starts_with("ssl.")
            || key.starts_with("sasl.")
            || strsim::levenshtein(&key.to_lowercase(), PROTOCOL) <= 2
    };
    let key = values
        .all_set()
        .keys()
        .find(needs_it)
        .filter(|_| !values.is_set(PROTOCOL))?;
    Some(format!(
        "{key} has no effect, because {PROTOCOL} is not set. Set it to SSL, SASL_SSL or SASL_PLAINTEXT"
    ))
}
