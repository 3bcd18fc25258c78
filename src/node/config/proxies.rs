//! The HTTP proxies through which Java would reach the identity provider (`DefaultProxySelector`).

use super::{
    Problem,
    java_options::{JavaOptions, OF_PROXIES},
};

/// The hosts that Java reaches directly, unless `http.nonProxyHosts` is empty.
const LOCAL: &str = "localhost|127.*|[::1]|0.0.0.0|[::0]";

#[derive(Clone, Debug)]
pub struct Proxies {
    http: Option<(String, u16)>,
    https: Option<(String, u16)>,
    /// Names with a star at the beginning or the end, in lower case and separated by `|`.
    direct: String,
}

impl Proxies {
    /// Returns `None` if the options name no proxy.
    pub fn of(options: &JavaOptions) -> Result<Option<Proxies>, Problem> {
        options.refuse(&OF_PROXIES)?;
        let (http, https) = (proxy(options, "http.", 80)?, proxy(options, "https.", 443)?);
        let direct = match options.get("http.nonProxyHosts") {
            None => LOCAL.to_owned(),
            Some("") => String::new(),
            Some(hosts) => format!("{}|{LOCAL}", hosts.to_lowercase()),
        };
        Ok((http.is_some() || https.is_some()).then_some(Proxies {
            http,
            https,
            direct,
        }))
    }

    /// Returns the host and the port of the proxy for a URL, if it has one.
    pub fn of_host(&self, host: &str, is_https: bool) -> Option<&(String, u16)> {
        let host = host.to_lowercase();
        let matches = |pattern: &str| match (pattern.strip_prefix('*'), pattern.strip_suffix('*')) {
            (Some(_), Some(_)) => host.contains(pattern.trim_matches('*')),
            (Some(end), None) => host.ends_with(end),
            (None, Some(beginning)) => host.starts_with(beginning),
            (None, None) => host == pattern,
        };
        let proxy = if is_https { &self.https } else { &self.http };
        proxy
            .as_ref()
            .filter(|_| !self.direct.split('|').any(matches))
    }
}

fn proxy(
    options: &JavaOptions,
    scheme: &str,
    usual_port: u16,
) -> Result<Option<(String, u16)>, Problem> {
    let named = [scheme, ""].into_iter().find_map(|prefix| {
        let host = options.get(&format!("{prefix}proxyHost"))?;
        (!host.is_empty()).then(|| (host, format!("{prefix}proxyPort")))
    });
    let Some((host, property)) = named else {
        return Ok(None);
    };
    let port = options.get(&property).map_or(Ok(usual_port), str::parse);
    let port = port.map_err(|_| {
        Problem::new(format!(
            "{} is not the number of a port",
            options.place(&property)
        ))
    })?;
    Ok(Some((host.to_owned(), port)))
}
