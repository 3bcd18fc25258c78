//! SASL on the listener of the controllers: the mechanisms with which clients authenticate, and the credentials with which
//! this node authenticates to other controllers (`ChannelBuilders`, `JaasContext`).

use std::{collections::BTreeMap, fs, sync::Arc};

use super::{
    Endpoints, Identity, Problem, Warning,
    jaas::{self, LoginModule},
    oauth,
    values::Values,
};
use crate::security::{
    Secret,
    sasl::{
        Login, Mechanism, Password,
        jwt::Validator,
        server::{Enabled, Settings, Users},
    },
};

const MECHANISMS: &str = "sasl.enabled.mechanisms";
const OWN_MECHANISM: &str = "sasl.mechanism.controller.protocol";
const JAAS: &str = "sasl.jaas.config";
const JAAS_FILE: &str = "java.security.auth.login.config";

/// Java classes that replace parts of SASL.
const CLASSES: [&str; 4] = [
    "sasl.client.callback.handler.class",
    "sasl.login.callback.handler.class",
    "sasl.login.class",
    "sasl.server.callback.handler.class",
];

#[derive(Clone, Debug)]
pub struct Sasl {
    pub server: Arc<Settings>,
    /// The credentials with which this node authenticates to other controllers.
    pub login: Arc<Login>,
}

impl Sasl {
    /// Returns the settings for this listener, or everything that is wrong with them.
    pub fn of(values: &Values, listener: &str) -> Result<Sasl, Vec<Problem>> {
        let source = Source::of(values, listener);
        let own = values.with_prefix(&source.prefix);
        let names = own.list(MECHANISMS).map_err(|problem| vec![problem])?;
        let mut problems = Vec::new();
        let mut mechanisms = Vec::new();
        for name in &names {
            let enabled = mechanism(name, MECHANISMS)
                .map_err(|problem| vec![problem])
                .and_then(|mechanism| source.enabled(mechanism));
            match enabled {
                Ok(enabled) => mechanisms.push(enabled),
                Err(wrong) => problems.extend(wrong),
            }
        }
        if names.is_empty() {
            problems.push(Problem::new("No SASL mechanisms are enabled").hint(AVAILABLE));
        }
        let login = source.login();
        let numbers =
            own.number("sasl.server.max.receive.size", 1)
                .and_then(|max_receive_bytes: i32| {
                    let delay = own.ms("connection.failed.authentication.delay.ms")?;
                    Ok((max_receive_bytes as usize, delay))
                });
        match (login, numbers) {
            (Ok(login), Ok((max_receive_bytes, failure_delay_ms))) if problems.is_empty() => {
                let server = Settings {
                    mechanisms,
                    max_receive_bytes,
                    failure_delay_ms,
                };
                Ok(Sasl {
                    server: Arc::new(server),
                    login: Arc::new(login),
                })
            }
            (login, numbers) => {
                problems.extend(login.err());
                problems.extend(numbers.err());
                problems.dedup();
                Err(problems)
            }
        }
    }

    /// Returns warnings about settings that are probably not intended.
    pub fn warnings(&self) -> impl Iterator<Item = Warning> {
        let mut users = self.server.mechanisms.iter().map(|enabled| &enabled.users);
        let is_open = users.any(|users| matches!(users, Users::OfProvider(Validator::Unsigned(_))));
        let unsigned = is_open.then(|| {
            let text = format!(
                "{MECHANISMS} includes OAUTHBEARER, and kraftd accepts unsigned tokens: any client can authenticate as \
                 any user. Set sasl.server.callback.handler.class to check signatures"
            );
            Warning::new(MECHANISMS, text)
        });
        unsigned.into_iter().chain(self.warning())
    }

    /// Returns a warning if controllers with these settings would refuse each other.
    fn warning(&self) -> Option<Warning> {
        let Login {
            mechanism,
            name,
            password,
            ..
        } = &*self.login;
        let mut enabled = self.server.mechanisms.iter();
        let enabled = enabled.find(|enabled| enabled.mechanism() == *mechanism);
        let why = match enabled.map(|enabled| &enabled.users) {
            None => format!("{MECHANISMS} does not include {mechanism}"),
            Some(Users::Listed(users)) if users.get(name) != Some(password.secret()) => {
                format!("the option user_{name} is missing or differs from the option password")
            }
            Some(_) => return None,
        };
        let text = format!(
            "the controllers authenticate to each other with {mechanism} as {name}, but {why}. If every controller has \
             these settings, they cannot elect a leader"
        );
        Some(Warning::new(OWN_MECHANISM, text))
    }
}

/// Returns the credentials with which this node authenticates to the controllers, or `None` if they do not use SASL.
pub fn login_of(identity: &Identity) -> Result<Option<Login>, Problem> {
    let endpoints = Endpoints::of(identity)?;
    let listener = endpoints.listener_for_peers();
    let listener = listener.filter(|(_, protocol)| protocol.starts_with("SASL_"));
    let login = listener.map(|(name, _)| Source::of(&identity.values, name).login());
    login.transpose()
}

const AVAILABLE: &str = "kraftd supports PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 and OAUTHBEARER";

/// Returns the mechanism that a key names.
fn mechanism(name: &str, key: &str) -> Result<Mechanism, Problem> {
    Mechanism::named(name).ok_or_else(|| {
        let problem = match name {
            "GSSAPI" => Problem::new(format!("{key} is GSSAPI (Kerberos), which kraftd does not support")),
            name => Problem::new(format!("{key} has the unknown mechanism {name}")),
        };
        problem.hint(format!(
            "{AVAILABLE}. The default of {key} is GSSAPI. If you need another mechanism, keep the Java controllers"
        ))
    })
}

/// Where the settings of the mechanisms of a listener are.
struct Source<'a> {
    values: &'a Values,
    /// `listener.name.controller.`
    prefix: String,
}

impl<'a> Source<'a> {
    fn of(values: &'a Values, listener: &str) -> Source<'a> {
        Source {
            values,
            prefix: format!("listener.name.{}.", listener.to_lowercase()),
        }
    }

    fn prefix_of(&self, mechanism: Mechanism) -> String {
        format!("{}{}.", self.prefix, mechanism.name().to_lowercase())
    }

    fn enabled(&self, mechanism: Mechanism) -> Result<Enabled, Vec<Problem>> {
        let mut problems = self.java_classes(mechanism);
        let own = self.values.with_prefix(&self.prefix);
        let own = own.with_prefix(&format!("{}.", mechanism.name().to_lowercase()));
        let max_session_ms = own.number("connections.max.reauth.ms", i64::MIN);
        let modules = self.login_modules(mechanism);
        let users = modules.and_then(|modules| users(mechanism, &modules, &own));
        match (users, max_session_ms) {
            (Ok(users), Ok(max_session_ms)) if problems.is_empty() => Ok(Enabled {
                users,
                max_session_ms: (max_session_ms > 0).then_some(max_session_ms),
            }),
            (users, max_session_ms) => {
                problems.extend(users.err());
                problems.extend(max_session_ms.err());
                Err(problems)
            }
        }
    }

    /// Returns the credentials with which this node authenticates to other controllers.
    fn login(&self) -> Result<Login, Problem> {
        // Java reads this key without the prefix only.
        let own = if self.values.is_set(OWN_MECHANISM) {
            self.values.clone()
        } else {
            self.values.with_prefix(&self.prefix)
        };
        let mechanism = mechanism(own.text(OWN_MECHANISM).unwrap_or_default(), OWN_MECHANISM)?;
        if mechanism == Mechanism::OAuthBearer {
            let message = format!(
                "{OWN_MECHANISM} is OAUTHBEARER, which kraftd supports only for its clients"
            );
            return Err(Problem::new(message).hint(
                "enable another mechanism on every controller, and set it here. Clients can continue to use OAUTHBEARER",
            ));
        }
        let modules = self.login_modules(mechanism)?;
        let option = |name: &str| {
            let mut modules = modules.iter();
            modules.find_map(|module| module.options.get(name))
        };
        let (Some(name), Some(password)) = (option("username"), option("password")) else {
            let message = format!(
                "{mechanism} has no username and password in {}",
                self.place(mechanism)
            );
            return Err(Problem::new(message).hint(
                "add username=\"NAME\" password=\"PASSWORD\": controllers use them to authenticate to each other",
            ));
        };
        let is_token = option("tokenauth").is_some_and(|value| value.eq_ignore_ascii_case("true"));
        Ok(Login {
            mechanism,
            name: name.clone(),
            password: Password::new(password),
            is_token: is_token && mechanism != Mechanism::Plain,
        })
    }

    /// Names the key or the file with the login modules of a mechanism.
    fn place(&self, mechanism: Mechanism) -> String {
        let key = format!("{}{JAAS}", self.prefix_of(mechanism));
        match self.values.system_properties.get(JAAS_FILE) {
            Some(file) if !self.values.is_set(&key) => file.clone(),
            Some(_) | None => key,
        }
    }

    fn login_modules(&self, mechanism: Mechanism) -> Result<Vec<LoginModule>, Problem> {
        let key = format!("{}{JAAS}", self.prefix_of(mechanism));
        let place = self.place(mechanism);
        let modules = match self.values.text(&key) {
            Some(text) => vec![jaas::parse(text).map_err(|problem| problem.within(&place))?],
            None => self.modules_in_file(&key, mechanism)?,
        };
        let class = class_of(mechanism);
        if modules.iter().any(|module| module.class == class) {
            Ok(modules)
        } else {
            let found: Vec<&str> = modules.iter().map(|module| module.class.as_str()).collect();
            let found = found.join(", ");
            let message = format!("{place} has no login module for {mechanism}, only {found}");
            Err(Problem::new(message).hint(format!("the class for {mechanism} is {class}")))
        }
    }

    /// Returns the login modules in the JAAS file.
    fn modules_in_file(
        &self,
        key: &str,
        mechanism: Mechanism,
    ) -> Result<Vec<LoginModule>, Problem> {
        const SECTION: &str = "KafkaServer";
        let listener = self
            .prefix
            .strip_prefix("listener.name.")
            .unwrap_or_default();
        let own_section = format!("{listener}{SECTION}");
        let properties = &self.values.system_properties;
        let file = properties.get(JAAS_FILE);
        let mut sections = BTreeMap::new();
        if let Some(file) = file {
            // A second '=' tells Java to read no other file. A URL is allowed, too.
            let path = file.trim_start_matches('=');
            let path = path.strip_prefix("file:").unwrap_or(path);
            let text = fs::read_to_string(path).map_err(|error| {
                Problem::unreadable(path.as_ref(), error)
                    .hint(format!("-D{JAAS_FILE} in KAFKA_OPTS names this file"))
            })?;
            sections =
                jaas::parse_file(&text, properties).map_err(|problem| problem.within(file))?;
        }
        let found = sections.remove(&own_section);
        found.or_else(|| sections.remove(SECTION)).ok_or_else(|| {
            let message = format!(
                "Could not find a '{SECTION}' or '{own_section}' entry in the JAAS configuration. System property \
                 '{JAAS_FILE}' is {}",
                file.map_or("not set", String::as_str)
            );
            let class = class_of(mechanism);
            let hint = match self.misplaced(key) {
                Some(other) => format!("{other} has no effect here: its name must be {key}"),
                None => format!("set {key}={class} required username=\"NAME\" password=\"PASSWORD\";"),
            };
            Problem::new(message).hint(hint)
        })
    }

    /// Returns a key that was probably meant to be this one: without a prefix, or with capitals in it.
    fn misplaced(&self, key: &str) -> Option<&String> {
        let of_listener = format!("{}{JAAS}", self.prefix);
        let mut keys = self.values.all_set().keys();
        keys.find(|other| {
            let other = other.to_lowercase();
            other == key || other == of_listener || other == JAAS
        })
    }

    /// Returns a problem for each setting that selects a Java class for a mechanism.
    fn java_classes(&self, mechanism: Mechanism) -> Vec<Problem> {
        let prefixes = [
            self.prefix_of(mechanism),
            self.prefix.clone(),
            String::new(),
        ];
        let problem = |name: &str| {
            let mut keys = prefixes.iter().map(|prefix| format!("{prefix}{name}"));
            let key = keys.find(|key| self.values.is_set(key))?;
            let class = self.values.text(&key)?;
            if mechanism == Mechanism::OAuthBearer && oauth::KNOWN_CLASSES.contains(&class) {
                return None;
            }
            let message = format!("{key}={class} names a Java class, which kraftd cannot run");
            Some(self.values.shown(&key, Problem::new(message)).hint(
                "remove the key, and define the users of this listener in the JAAS configuration or, for SCRAM, in the \
                 cluster metadata",
            ))
        };
        CLASSES.into_iter().filter_map(problem).collect()
    }
}

fn class_of(mechanism: Mechanism) -> &'static str {
    match mechanism {
        Mechanism::Plain => "org.apache.kafka.common.security.plain.PlainLoginModule",
        Mechanism::Scram(_) => "org.apache.kafka.common.security.scram.ScramLoginModule",
        Mechanism::OAuthBearer => {
            "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule"
        }
    }
}

/// Returns where the users of a mechanism are. `values` are those of the mechanism.
fn users(mechanism: Mechanism, modules: &[LoginModule], values: &Values) -> Result<Users, Problem> {
    let class = class_of(mechanism);
    let modules = modules.iter().filter(|module| module.class == class);
    let options: BTreeMap<String, String> =
        modules.flat_map(|module| module.options.clone()).collect();
    // `PlainServerCallbackHandler`
    let user = |(option, password): (&String, &String)| {
        let name = option.strip_prefix("user_")?;
        Some((name.to_owned(), Secret::new(password)))
    };
    Ok(match mechanism {
        Mechanism::Plain => Users::Listed(options.iter().filter_map(user).collect()),
        Mechanism::Scram(mechanism) => Users::OfCluster(mechanism),
        Mechanism::OAuthBearer => Users::OfProvider(oauth::validator(values, &options)?),
    })
}
