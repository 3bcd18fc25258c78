//! The file of `--command-config`: how a command secures its connections, in the keys of Kafka's admin client.

use std::path::Path;

use kraftd_security::sasl::Login;

use super::{
    ConfigError, Environment, Identity, Problem, login_of, sasl, tls::Tls, values::Values,
};

const PROTOCOL: &str = "security.protocol";

/// The certificates and credentials of a command.
pub struct ClientSecurity {
    pub tls: Option<Tls>,
    pub login: Option<Login>,
    /// Says that the file probably does not do what was meant.
    pub warning: Option<String>,
}

impl ClientSecurity {
    /// Reads the file of an admin client. The file of a node will do, too.
    pub fn load(path: &Path) -> Result<ClientSecurity, ConfigError> {
        let values = Values::load(path, &[], &Environment::of_process().without_keys());
        let security = values.and_then(ClientSecurity::of);
        security.map_err(|error| error.in_file(path))
    }

    fn of(values: Values) -> Result<ClientSecurity, ConfigError> {
        if values.is_set("process.roles") && !values.is_set(PROTOCOL) {
            let identity = Identity::of(values)?;
            return Ok(ClientSecurity {
                tls: Tls::to_controllers(&identity)?,
                login: login_of(&identity)?,
                warning: None,
            });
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
        let login = has_sasl.then(|| sasl::login_of_client(&values));
        Ok(ClientSecurity {
            tls: has_tls.then(|| Tls::read(&values)).transpose()?,
            login: login.transpose()?,
            warning: without_protocol(&values),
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
        "{} has no effect, because {PROTOCOL} is not set. Set it to SSL, SASL_SSL or SASL_PLAINTEXT",
        super::visible(key)
    ))
}
