//! Serves the JMX port of a controller through a small Java child, `KraftdJmx.java`. Java's own agent opens the port,
//! as the node's options say.
//!
//! One thread starts the child, sends it the beans every second, and starts it again if it ends or hangs. No other
//! thread waits for this one, and the node only logs what the child prints.
//!
//! The child is written in Java because JMX needs Java's RMI and serialization, and because Java's agent obeys all
//! options for security. It only receives numbers.

mod child;

use std::{convert::Infallible, fmt::Write, io, thread, time::Duration};

use kraftd_node::{
    beans::{Bean, Datum},
    config::JmxPort,
    server::metrics::Source,
};
use rustix::time::{ClockId, clock_gettime};
use tracing::{info, warn};

use self::child::JavaChild;

/// The child drops beans that are three times as old.
const INTERVAL: Duration = Duration::from_secs(1);
/// The pause before a new start doubles while the child keeps failing.
const FIRST_PAUSE: Duration = Duration::from_secs(1);
const LONGEST_PAUSE: Duration = Duration::from_secs(60);

/// Serves the port for as long as this process runs. Returns at once.
pub fn serve(port: JmxPort, source: Source) {
    let (name, thread) = (
        port.name.clone(),
        thread::Builder::new().name("jmx".to_owned()),
    );
    if let Err(error) = thread.spawn(move || supervise(&port, &source)) {
        warn!("cannot serve {name}: {error}");
    }
}

fn supervise(port: &JmxPort, source: &Source) -> ! {
    let (mut pause, mut class) = (FIRST_PAUSE, child::packaged_class());
    loop {
        let cause = match JavaChild::start(port, &mut class) {
            Ok(mut child) => {
                info!(
                    "serving {} through the Java process {}",
                    port.name,
                    child.id()
                );
                pause = FIRST_PAUSE;
                let Err(error) = feed(&mut child, source);
                child.end(&error)
            }
            Err(cause) => cause,
        };
        warn!(
            "cannot serve {}: {cause}. The next try is in {} s",
            port.name,
            pause.as_secs()
        );
        thread::sleep(pause);
        pause = (2 * pause).min(LONGEST_PAUSE);
    }
}

fn feed(child: &mut JavaChild, source: &Source) -> io::Result<Infallible> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .build()?;
    loop {
        child.send(&update(&runtime.block_on(source.beans())))?;
        thread::sleep(INTERVAL);
    }
}

/// Returns the beans in the form that `KraftdJmx.java` describes.
fn update(beans: &[Bean]) -> String {
    let mut text = String::new();
    for Bean { name, attributes } in beans {
        text += &name.to_string();
        for (name, value) in attributes {
            let kind = match value {
                Datum::Int(_) => 'I',
                Datum::Long(_) => 'L',
                Datum::Double(_) => 'D',
                Datum::Text(_) => 'T',
            };
            let value = value.to_string().replace(char::is_control, " ");
            let _infallible = write!(text, "\t{name}\t{kind}{value}");
        }
        text.push('\n');
    }
    let now = clock_gettime(ClockId::Monotonic);
    format!("{text}{}{:09}\n", now.tv_sec, now.tv_nsec)
}
