//! The Prometheus exporters of a Java controller: the JMX exporter's agent, and Strimzi's reporter. Under the launcher,
//! kraftd serves their port in their place. With both roles, it adds its metrics to those of the broker.

use std::{
    fs::File,
    io::{self, Read, Seek, SeekFrom},
    net::SocketAddr,
    path::Path,
};

use kraftd_base::words::counted;

use super::{HttpListener, monitoring::parse_listener, problem::MAX_MISTAKES, values::Values};
use crate::{
    beans::{file::ExporterFile, series::Release},
    files,
};

const REPORTER_LISTENER: &str = "prometheus.metrics.reporter.listener";

/// The JMX exporter among the options of Java.
#[derive(Clone, Debug)]
pub struct ExporterAgent {
    /// What follows `-javaagent:`. Its form is `JAR=[HOST:]PORT:FILE`.
    pub option: String,
    pub address: HttpListener,
}

impl ExporterAgent {
    /// Returns the first exporter, if it asks for neither a password nor TLS.
    pub fn of(values: &Values) -> Option<ExporterAgent> {
        ExporterAgent::first(values).filter(|it| !it.may_be_protected())
    }

    pub(crate) fn first(values: &Values) -> Option<ExporterAgent> {
        values.java.agents.iter().find_map(|option| {
            let (address, _file) = option.split_once('=')?.1.rsplit_once(':')?;
            let address =
                parse_listener(address).or_else(|_| parse_listener(&format!(":{address}")));
            Some(ExporterAgent {
                option: option.clone(),
                address: address.ok()?,
            })
        })
    }

    /// Returns the option with another address.
    pub fn option_for(&self, address: SocketAddr) -> String {
        format!("{}={address}:{}", self.jar(), self.file().display())
    }

    fn jar(&self) -> &str {
        self.option.split('=').next().unwrap_or_default()
    }

    pub(crate) fn file(&self) -> &Path {
        self.option.rsplit(':').next().unwrap_or_default().as_ref()
    }

    /// Tells the release by the classes in the jar, because images often rename it. Without a jar, its name decides.
    pub(crate) fn release(&self) -> Release {
        let is_old = match names_in_jar(self.jar()) {
            Ok(names) => {
                names.contains("io/prometheus/client/") && !names.contains("io/prometheus/metrics/")
            }
            Err(_) => self.jar().contains("javaagent-0."),
        };
        if is_old {
            Release::Before1
        } else {
            Release::Since1
        }
    }

    /// Whether the file may ask for a password or for TLS. kraftd must not open such a port to everyone.
    pub(super) fn may_be_protected(&self) -> bool {
        files::read_text(self.file()).map_or(true, |it| ExporterFile::may_protect_port(&it))
    }

    /// Returns a warning for each part of the file that kraftd cannot apply.
    pub(super) fn file_warnings(&self) -> Vec<String> {
        let text = files::read_text(self.file()).map_err(|it| it.to_string());
        match text.and_then(|it| ExporterFile::parse(&it).map_err(|it| it.to_string())) {
            Ok(file) => rules_warnings(self.file(), &file.rules().1),
            Err(cause) => {
                let file = self.file().display();
                vec![format!(
                    "cannot use the exporter's file {file}: {cause}. None of its rules applies \
                     until you correct it"
                )]
            }
        }
    }
}

/// Returns the warnings for the parts of the exporter's file that are left out.
pub(crate) fn rules_warnings(file: &Path, omissions: &[String]) -> Vec<String> {
    let (shown, others) = omissions.split_at(omissions.len().min(MAX_MISTAKES));
    let rest = (!others.is_empty())
        .then(|| format!("kraftd leaves out {}", counted(others.len(), "more rule")));
    let warning = |it: &String| {
        format!(
            "in the exporter's file {}, {}",
            file.display(),
            it.replace('\n', " ")
        )
    };
    shown.iter().chain(&rest).map(warning).collect()
}

/// Returns the end of a jar, which lists the names of its files without compression.
fn names_in_jar(jar: &str) -> io::Result<String> {
    const TAIL_BYTES: u64 = 2 << 20;
    let (mut file, mut tail) = (File::open(jar)?, Vec::new());
    file.seek(SeekFrom::Start(
        file.metadata()?.len().saturating_sub(TAIL_BYTES),
    ))?;
    file.take(TAIL_BYTES).read_to_end(&mut tail)?;
    tail.retain(u8::is_ascii);
    Ok(String::from_utf8(tail).unwrap_or_default())
}

/// Whether a broker runs with the same options for Java, and so has their ports.
pub(super) fn has_broker(values: &Values) -> bool {
    values.list("process.roles").unwrap_or_default() != ["controller"] || values.java.is_shared
}

/// Returns the address of the exporter that a controller without a broker stands in for.
pub(super) fn listener(values: &Values) -> Option<HttpListener> {
    if !values.java.is_launched || has_broker(values) {
        return None;
    }
    let of_agent = ExporterAgent::of(values).map(|it| it.address);
    of_agent.or_else(|| of_reporter(values))
}

/// Whether kraftd stands in for Strimzi's reporter.
pub(crate) fn is_reporter(values: &Values) -> bool {
    listener(values).is_some_and(|it| Some(it) == of_reporter(values))
}

/// Returns the address of Strimzi's reporter.
pub(crate) fn of_reporter(values: &Values) -> Option<HttpListener> {
    let is_on = values
        .own_boolean(&format!("{REPORTER_LISTENER}.enable"), true)
        .ok()?;
    let address = values.text(REPORTER_LISTENER)?.strip_prefix("http://")?;
    parse_listener(address).ok().filter(|_| is_on)
}
