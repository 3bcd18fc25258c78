//! SASL on the listener of the controllers: the mechanisms with which clients authenticate, and the credentials with
//! which this node authenticates to other controllers (`ChannelBuilders`, `JaasContext`).

use std::{collections::BTreeMap, sync::Arc};

use kraftd_base::words::listed;
use kraftd_security::{
    Secret,
    sasl::{
        Login, Mechanism, Password,
        server::{Enabled, Settings, Users},
    },
};

use super::{
    Endpoints, Identity, IdentityProvider, Problem, Warning,
    jaas::{self, LoginModule},
    java_options, oauth,
    values::Values,
};
use crate::{files, installation};

const MECHANISMS: &str = "sasl.enabled.mechanisms";
const OWN_MECHANISM: &str = "sasl.mechanism.controller.protocol";
const JAAS: &str = "sasl.jaas.config";
const JAAS_FILE: &str = "java.security.auth.login.config";
const SECTION: &str = "KafkaServer";

/// Keys for Java classes that replace parts of SASL, each with those of Kafka's classes for it whose work kraftd does.
const CLASSES: [(&str, &[&str]); 5] = [
    ("sasl.client.callback.handler.class", &[]),
    (
        "sasl.login.callback.handler.class",
        &["OAuthBearerLoginCallbackHandler"],
    ),
    ("sasl.login.class", &[]),
    (oauth::HANDLER, &["OAuthBearerValidatorCallbackHandler"]),
    (VALIDATOR, &["BrokerJwtValidator", "DefaultJwtValidator"]),
];
const VALIDATOR: &str = "sasl.oauthbearer.jwt.validator.class";
const OAUTH_PACKAGE: &str = "org.apache.kafka.common.security.oauthbearer.";

#[derive(Clone, Debug)]
pub struct Sasl {
    pub server: Arc<Settings>,
    /// The credentials with which this node authenticates to other controllers.
    pub login: Arc<Login>,
    /// `None` unless OAUTHBEARER is enabled with signed tokens.
    pub provider: Option<IdentityProvider>,
    warnings: Vec<Warning>,
}

/// What the mechanisms of a listener need, as far as they have been read.
#[derive(Default)]
struct Mechanisms {
    enabled: Vec<Enabled>,
    provider: Option<IdentityProvider>,
    warnings: Vec<Warning>,
}

impl Sasl {
    /// Returns the settings for this listener, or everything that is wrong with them.
    pub fn of(values: &Values, listener: &str) -> Result<Sasl, Vec<Problem>> {
        values
            .java
            .refuse(&java_options::OF_SASL)
            .map_err(|problem| vec![problem])?;
        let source = Source::of(values, listener);
        let own = values.with_prefix(&source.prefix);
        let names = own.list(MECHANISMS).map_err(|problem| vec![problem])?;
        let (mut problems, mut mechanisms) = (Vec::new(), Mechanisms::default());
        let has_usable = names.iter().any(|name| Mechanism::named(name).is_some());
        for name in &names {
            match mechanism(name, MECHANISMS) {
                Ok(mechanism) => problems.extend(
                    source
                        .enable(mechanism, &mut mechanisms)
                        .err()
                        .unwrap_or_default(),
                ),
                Err(_) if has_usable => {
                    let text = format!("{MECHANISMS} has {name}, which is left out: {AVAILABLE}");
                    mechanisms.warnings.push(Warning::new(MECHANISMS, text));
                }
                Err(problem) => problems.push(problem),
            }
        }
        if mechanisms.enabled.is_empty() && problems.is_empty() {
            let why = mechanisms
                .warnings
                .last()
                .map_or(AVAILABLE, |warning| &warning.text);
            problems.push(Problem::new("No SASL mechanisms are enabled").hint(why));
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
                    mechanisms: mechanisms.enabled,
                    max_receive_bytes,
                    failure_delay_ms,
                };
                Ok(Sasl {
                    server: Arc::new(server),
                    login: Arc::new(login),
                    provider: mechanisms.provider,
                    warnings: mechanisms.warnings,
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
        self.warnings.iter().cloned().chain(self.warning())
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

/// Returns the credentials with which a broker authenticates to the others, if they use SASL with a password.
pub(super) fn inter_broker_login(values: &Values) -> Option<Login> {
    let keys = [
        "inter.broker.listener.name",
        "security.inter.broker.protocol",
    ];
    let listener = keys.iter().find_map(|key| values.text(key))?.to_uppercase();
    let protocols = super::listeners::Protocols::of(values).ok()?;
    protocols
        .get(&listener)
        .filter(|it| it.starts_with("SASL_"))?;
    let mechanism = Mechanism::named(values.text("sasl.mechanism.inter.broker.protocol")?)?;
    credentials(
        mechanism,
        &Source::of(values, &listener)
            .login_modules(mechanism)
            .ok()??,
    )
}

/// Returns the credentials in the settings of an admin client.
pub(super) fn login_of_client(values: &Values) -> Result<Login, Problem> {
    const KEY: &str = "sasl.mechanism";
    let name = values.text(KEY).unwrap_or("GSSAPI");
    let mechanism = Mechanism::named(name).filter(|it| *it != Mechanism::OAuthBearer);
    let mechanism = mechanism.ok_or_else(|| {
        Problem::new(format!(
            "{KEY} is {name}, which the commands of kraftd do not support"
        ))
        .hint("use PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512, or a client certificate")
    })?;
    let modules = match values.set_text(JAAS) {
        Some(text) => vec![jaas::parse(text).map_err(|problem| problem.within(JAAS))?],
        None => jaas_file(values)?.remove("KafkaClient").unwrap_or_default(),
    };
    credentials(mechanism, &modules).ok_or_else(|| {
        let class = class_of(mechanism);
        Problem::new(format!("{mechanism} has no username and password")).hint(format!(
            "set {JAAS}={class} required username=\"NAME\" password=\"PASSWORD\";"
        ))
    })
}

/// Java takes the credentials from the first module that has some, whatever its mechanism.
fn credentials(mechanism: Mechanism, modules: &[LoginModule]) -> Option<Login> {
    let option = |name: &str| modules.iter().find_map(|module| module.options.get(name));
    let is_token = option("tokenauth").is_some_and(|value| value.eq_ignore_ascii_case("true"));
    Some(Login {
        mechanism,
        name: option("username")?.clone(),
        password: Password::new(option("password")?),
        is_token: is_token && mechanism != Mechanism::Plain,
    })
}

/// Returns the sections of the JAAS file, if Java's options name one.
pub(super) fn jaas_file(values: &Values) -> Result<BTreeMap<String, Vec<LoginModule>>, Problem> {
    let java = &values.java;
    let Some(file) = java.get(JAAS_FILE) else {
        return Ok(BTreeMap::new());
    };
    let path = java_options::path(file).as_ref();
    let text = files::read_text(path).map_err(|error| {
        Problem::unreadable(path, error).hint(format!("{} names this file", java.place(JAAS_FILE)))
    })?;
    jaas::parse_file(&text, &java.properties).map_err(|problem| problem.within(file))
}

const AVAILABLE: &str = "kraftd supports PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 and OAUTHBEARER";

/// Returns the mechanism that a key names.
fn mechanism(name: &str, key: &str) -> Result<Mechanism, Problem> {
    Mechanism::named(name).ok_or_else(|| match name {
        "GSSAPI" => Problem::new(format!(
            "{key} is GSSAPI (Kerberos), which kraftd does not support"
        ))
        .hint(format!(
            "GSSAPI is the default of this key; {AVAILABLE}. Clients can keep Kerberos if the \
             controller listener moves to TLS: see {}",
            installation::section("From Kerberos to TLS", "SECURITY.md")
        )),
        name => Problem::new(format!("{key} has the unknown mechanism {name}")).hint(format!(
            "{AVAILABLE}. If you need another mechanism, keep the Java controllers"
        )),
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

    /// Reads the settings of a mechanism, and adds it.
    fn enable(&self, mechanism: Mechanism, all: &mut Mechanisms) -> Result<(), Vec<Problem>> {
        let own = self.values.with_prefix(&self.prefix);
        let own = own.with_prefix(&format!("{}.", mechanism.name().to_lowercase()));
        let mut problems = self.java_classes(mechanism);
        problems.extend(self.values.check_prefixed(&self.prefix_of(mechanism)));
        if !problems.is_empty() {
            return Err(problems);
        }
        let max_session_ms = own.number("connections.max.reauth.ms", i64::MIN);
        let max_session_ms: i64 = max_session_ms.map_err(|problem| vec![problem])?;
        let modules = self
            .login_modules(mechanism)
            .map_err(|problem| vec![problem])?;
        let options = options(mechanism, modules.as_deref().unwrap_or_default());
        let users = match (mechanism, options) {
            // SCRAM and signed tokens need no login module.
            (Mechanism::Scram(mechanism), _) => Ok(Users::OfCluster(mechanism)),
            (Mechanism::OAuthBearer, options) if oauth::is_signed(&own) => {
                all.provider = Some(IdentityProvider::of(&own, &options.unwrap_or_default())?);
                oauth::signed(&own, &mut all.warnings).map(Users::OfProvider)
            }
            (_, None) if modules.is_none() => Err(self.no_section(mechanism)),
            (_, None) => {
                let found = modules.unwrap_or_default();
                let text = format!(
                    "{mechanism} is left out: {}",
                    self.no_module(mechanism, &found).on_one_line()
                );
                all.warnings.push(Warning::new(MECHANISMS, text));
                return Ok(());
            }
            (Mechanism::Plain, Some(options)) => Ok(Users::Listed(listed_users(&options))),
            (Mechanism::OAuthBearer, Some(options)) => match modules
                .map_or(0, |modules| modules.len())
            {
                1 => oauth::unsigned(&options, &mut all.warnings).map(Users::OfProvider),
                count => Err(Problem::new(format!(
                    "Must supply exactly 1 non-null JAAS mechanism configuration (size was {count})"
                ))
                .hint(format!(
                    "OAUTHBEARER would accept unsigned tokens. Set {}{}={}",
                    self.prefix_of(mechanism),
                    oauth::HANDLER,
                    oauth::SIGNED
                ))),
            },
        };
        all.enabled.push(Enabled {
            users: users.map_err(|problem| vec![problem])?,
            max_session_ms: (max_session_ms > 0).then_some(max_session_ms),
        });
        Ok(())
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
                "enable another mechanism on every controller, and set it here. Clients can \
                 continue to use OAUTHBEARER",
            ));
        }
        let modules = self
            .login_modules(mechanism)?
            .ok_or_else(|| self.no_section(mechanism))?;
        credentials(mechanism, &modules).ok_or_else(|| {
            let message = format!(
                "{mechanism} has no username and password in {}",
                self.place(mechanism)
            );
            Problem::new(message).hint(
                "add username=\"NAME\" password=\"PASSWORD\": controllers use them to \
                 authenticate to each other",
            )
        })
    }

    /// Names the key or the file with the login modules of a mechanism.
    fn place(&self, mechanism: Mechanism) -> String {
        let key = format!("{}{JAAS}", self.prefix_of(mechanism));
        match self.values.java.get(JAAS_FILE) {
            Some(file) if !self.values.is_set(&key) => file.to_owned(),
            Some(_) | None => key,
        }
    }

    /// Returns the login module in the key of a mechanism, or else those in the JAAS file. Returns `None` if neither
    /// has any.
    fn login_modules(&self, mechanism: Mechanism) -> Result<Option<Vec<LoginModule>>, Problem> {
        let key = format!("{}{JAAS}", self.prefix_of(mechanism));
        let modules = match self.values.set_text(&key) {
            Some(text) => {
                let module = [jaas::parse(text).map_err(|problem| problem.within(&key))?];
                if module[0].class != class_of(mechanism) {
                    return Err(self.no_module(mechanism, &module));
                }
                Some(module.into())
            }
            None => self.modules_in_file()?,
        };
        modules
            .iter()
            .flatten()
            .try_for_each(|module| self.check_allowed(module))?;
        Ok(modules)
    }

    /// Returns the login modules in the section for this listener.
    fn modules_in_file(&self) -> Result<Option<Vec<LoginModule>>, Problem> {
        let mut sections = jaas_file(self.values)?;
        Ok(sections
            .remove(&self.own_section())
            .or_else(|| sections.remove(SECTION)))
    }

    fn own_section(&self) -> String {
        let listener = self
            .prefix
            .strip_prefix("listener.name.")
            .unwrap_or_default();
        format!("{listener}{SECTION}")
    }

    /// Refuses a module that the system properties of Kafka forbid.
    fn check_allowed(&self, module: &LoginModule) -> Result<(), Problem> {
        let (java, class) = (&self.values.java, module.class.as_str());
        let (allowed, disallowed) = (
            "org.apache.kafka.allowed.login.modules",
            "org.apache.kafka.disallowed.login.modules",
        );
        let property = match (java.list(allowed), java.list(disallowed)) {
            (Some(list), _) if !list.contains(&class) => allowed,
            (None, Some(list)) if list.contains(&class) => disallowed,
            _ => return Ok(()),
        };
        Err(Problem::new(format!("{class} is not allowed"))
            .hint(format!("change {}", java.place(property))))
    }

    fn no_module(&self, mechanism: Mechanism, found: &[LoginModule]) -> Problem {
        let found = listed(found.iter().map(|module| &module.class));
        Problem::new(format!(
            "{} has no login module for {mechanism}, only {found}",
            self.place(mechanism)
        ))
        .hint(format!(
            "the class for {mechanism} is {}",
            class_of(mechanism)
        ))
    }

    fn no_section(&self, mechanism: Mechanism) -> Problem {
        let message = format!(
            "Could not find a '{SECTION}' or '{}' entry in the JAAS configuration. System property '{JAAS_FILE}' is {}",
            self.own_section(),
            self.values.java.get(JAAS_FILE).unwrap_or("not set")
        );
        let (key, class) = (
            format!("{}{JAAS}", self.prefix_of(mechanism)),
            class_of(mechanism),
        );
        Problem::new(message)
            .for_lack_of(JAAS_FILE)
            .hint(match self.misplaced(&key) {
                Some(other) => format!("{other} has no effect here: its name must be {key}"),
                None => format!(
                    "name a JAAS file with -D{JAAS_FILE}=FILE in KAFKA_OPTS, or set {key}={class} \
                     required username=\"NAME\" password=\"PASSWORD\";"
                ),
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
        let is_oauth = mechanism == Mechanism::OAuthBearer;
        let problem = |(name, known): (&str, &[&str])| {
            let mut keys = prefixes.iter().map(|prefix| format!("{prefix}{name}"));
            let key = keys.find(|key| self.values.is_set(key))?;
            let class = self.values.set_text(&key)?;
            let is_known = class
                .strip_prefix(OAUTH_PACKAGE)
                .is_some_and(|it| known.contains(&it));
            // A template may have left out the handler that decides. Without it, OAUTHBEARER would accept unsigned
            // tokens.
            let is_unset = class.is_empty() && name != oauth::HANDLER;
            if is_unset || is_oauth && is_known || !is_oauth && name == VALIDATOR {
                return None;
            }
            if is_oauth && let Some(known) = known.first() {
                let problem = Problem::new(format!(
                    "{key}={class} names no class that kraftd has for this key"
                ));
                return Some(
                    self.values
                        .shown(&key, problem)
                        .hint(format!("set it to {OAUTH_PACKAGE}{known}")),
                );
            }
            let message = format!("{key}={class} names a Java class, which kraftd cannot run");
            Some(self.values.shown(&key, Problem::new(message)).hint(
                "remove the key, and define the users of this listener in the JAAS configuration \
                 or, for SCRAM, in the cluster metadata",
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

/// Returns the options of the modules for a mechanism, if there are any modules. The first value of an option counts.
fn options(mechanism: Mechanism, modules: &[LoginModule]) -> Option<BTreeMap<String, String>> {
    let own = modules
        .iter()
        .rev()
        .filter(|module| module.class == class_of(mechanism));
    own.clone().next()?;
    Some(own.flat_map(|module| module.options.clone()).collect())
}

/// Returns the users of PLAIN with their passwords (`PlainServerCallbackHandler`).
fn listed_users(options: &BTreeMap<String, String>) -> BTreeMap<String, Secret> {
    let user = |(option, password): (&String, &String)| {
        Some((
            option.strip_prefix("user_")?.to_owned(),
            Secret::new(password),
        ))
    };
    options.iter().filter_map(user).collect()
}
