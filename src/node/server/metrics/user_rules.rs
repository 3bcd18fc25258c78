//! Applies the rules in the exporter's file, and follows its changes. A thread of its own does that, so that neither
//! the user's patterns nor a stalled disk delay the network thread.

use std::{path::PathBuf, time::Duration};

use tokio::{
    sync::{mpsc, oneshot},
    time::timeout,
};
use tracing::{info, warn};

use crate::{
    beans::{
        Bean,
        file::ExporterFile,
        rules::Rules,
        series::{Release, Series},
    },
    config::{ExporterAgent, rules_warnings},
    files,
    server::runtime::{SpawnError, spawn_thread},
};

const TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Clone)]
pub(crate) struct UserRules(mpsc::Sender<(Vec<Bean>, oneshot::Sender<Series>)>);

impl UserRules {
    pub(crate) fn start(agent: ExporterAgent) -> Result<UserRules, SpawnError> {
        let (sender, mut scrapes) = mpsc::channel(1);
        let rules = UserRules(sender);
        spawn_thread("exporter", move || {
            let mut exporter = Exporter::new(&agent);
            while let Some((beans, reply)) = scrapes.blocking_recv() {
                exporter.follow_file();
                let _gone = reply.send(exporter.apply(&beans));
            }
        })?;
        Ok(rules)
    }

    /// Returns no series if the thread does not answer in time.
    pub(super) async fn apply(&self, beans: Vec<Bean>) -> Series {
        let (reply, answer) = oneshot::channel();
        let applied = timeout(TIMEOUT, async {
            self.0.send((beans, reply)).await.ok()?;
            answer.await.ok()
        });
        applied.await.ok().flatten().unwrap_or_else(|| {
            warn!(
                "a scrape lacks the series of the exporter's rules, which took more than \
                 {TIMEOUT:?}"
            );
            Series::default()
        })
    }
}

struct Exporter {
    file: PathBuf,
    release: Release,
    /// What the file held at the last look, or why it could not be read.
    content: Result<String, String>,
    rules: Rules,
}

impl Exporter {
    /// The start of the node has already logged what is wrong with the file.
    fn new(agent: &ExporterAgent) -> Exporter {
        let mut exporter = Exporter {
            file: agent.file().to_owned(),
            release: agent.release(),
            content: files::read_text(agent.file()).map_err(|it| it.to_string()),
            rules: Rules::default(),
        };
        let _logged = exporter.compile();
        exporter
    }

    fn follow_file(&mut self) {
        let content = files::read_text(&self.file).map_err(|it| it.to_string());
        if content == self.content {
            return;
        }
        self.content = content;
        let (compiled, file) = (self.compile(), self.file.display());
        match compiled {
            Ok(omissions) => {
                info!("the exporter's file {file} has changed, and its new rules apply");
                rules_warnings(&self.file, &omissions)
                    .iter()
                    .for_each(|it| warn!("{it}"));
            }
            Err(cause) => {
                warn!("cannot use the exporter's file {file}: {cause}. Its old rules still apply")
            }
        }
    }

    /// Replaces the rules, unless the file is broken. Returns what they lack.
    fn compile(&mut self) -> Result<Vec<String>, String> {
        let file = ExporterFile::parse(self.content.as_ref()?).map_err(|it| it.to_string())?;
        let (rules, omissions) = file.rules();
        self.rules = rules;
        Ok(omissions)
    }

    fn apply(&mut self, beans: &[Bean]) -> Series {
        loop {
            let slow = match self.rules.apply(beans) {
                Ok(samples) => return Series::of(samples, self.release),
                Err(slow) => slow,
            };
            let omission = format!(
                "rule {} is left out: its pattern backtracks too much",
                slow.0
            );
            rules_warnings(&self.file, &[omission])
                .iter()
                .for_each(|it| warn!("{it}"));
            self.rules.remove(slow);
        }
    }
}
