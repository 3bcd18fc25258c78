//! A healthy secured cluster under traffic must not wake the operator.

use std::{
    collections::BTreeMap,
    sync::mpsc::{self, RecvTimeoutError},
    thread,
    time::Duration,
};

use testing::process::wait_for;

use super::{
    setup::Setup,
    stage::{Quorum, Stage, TIMEOUT},
};

const POLLS: usize = 500;
const PAUSE: Duration = Duration::from_millis(100);

#[test]
#[ignore = "scripts/test-long.sh runs it"]
fn neither_traffic_nor_a_rolling_restart_raises_an_alarm() {
    let mut settings = Stage::settings(Quorum::Dynamic, 3, 3).with("min.insync.replicas=2");
    settings.broker_properties = vec!["offsets.topic.replication.factor=3".to_owned()];
    let mut stage = Stage::unformatted(&settings, Setup::Secured);
    stage.format_all(&settings);
    stage.start(&stage.ids());
    stage.fill("orders", "101:102:103,102:103:101,103:101:102");
    stage.client("keep-busy orders");
    let views = [
        stage.view_of(1),
        stage.view_of(101),
        stage.view_by_address(),
    ];

    for view in views.iter().cycle().take(POLLS) {
        let found = stage.findings(view).expect("a report");
        assert!(found.is_empty(), "{found:#?}");
    }
    let read = wait_for_traffic(&mut stage, 100);
    println!("{POLLS} polls had no finding. The group has read {read} messages.");

    let monitors = views.map(|(host, command)| {
        let (shell, (running, stopped)) = (stage.shell.clone(), mpsc::channel::<()>());
        let thread = thread::spawn(move || {
            let mut outputs = Vec::new();
            while stopped.recv_timeout(PAUSE) == Err(RecvTimeoutError::Timeout) {
                outputs.push(
                    shell
                        .run(host, &format!("{command} --monitor; echo $?"))
                        .stdout,
                );
            }
            outputs
        });
        (running, thread)
    });
    for id in stage.ids() {
        stage.restart(&[id]);
        stage.run(1, "kraftd status FILE --wait --timeout 2m");
        stage.wait_for_verdict(0);
    }
    let mut counts: BTreeMap<String, usize> = BTreeMap::new();
    for (running, thread) in monitors {
        drop(running);
        for output in thread.join().expect("no panic") {
            let code = output.lines().last().expect("an exit code");
            assert!(["0", "1"].contains(&code), "{output}");
            *counts.entry(code.to_owned()).or_default() += 1;
        }
    }
    let read = wait_for_traffic(&mut stage, read);
    println!(
        "Exit codes during the rolling restart: {counts:?}. The group has read {read} messages."
    );
    assert!(counts.contains_key("1"), "no monitor has seen a restart");
}

/// Waits until the group has read more messages than `before`, and returns their number.
fn wait_for_traffic(stage: &mut Stage, before: u64) -> u64 {
    wait_for("traffic", TIMEOUT, || {
        let answer = stage.try_client("traffic")?;
        answer
            .parse()
            .ok()
            .filter(|read| *read > before)
            .ok_or(answer)
    })
}
