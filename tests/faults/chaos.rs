//! `kraftd chaos`, as its users run it.

use std::{
    collections::BTreeSet,
    fs::{self, File},
    io::{BufRead, BufReader},
    net::TcpListener,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
    process::{Command, Stdio},
    time::Duration,
};

use kraftd::{
    chaos::{
        fault::Kind,
        history::{Event, Operation, Outcome},
        options::Options,
        verdict::{Verdict, Violation},
    },
    procfs,
};
use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;
use testing::{
    class_archive,
    cluster::{START_TIMEOUT, kraftd, turn},
    kafka,
    limit::{LIMIT, RunInTime, WaitInTime, within},
    process::wait_for,
    repository, samples,
};

use crate::{edn, porcupine, variable};

/// If fewer operations succeed on average, the quorum was hardly available.
const LEAST_PER_SECOND: u64 = 5;
/// About this long it takes until every kind of fault has happened once.
const SECONDS_FOR_ALL_KINDS: u64 = 300;
/// kraftd answers the workload with no other errors.
const EXPECTED_ERRORS: [&str; 6] = [
    "TOPIC_ALREADY_EXISTS",
    "UNKNOWN_TOPIC_OR_PARTITION",
    "INVALID_REPLICA_ASSIGNMENT",
    "NOT_CONTROLLER",
    "REQUEST_TIMED_OUT",
    "NETWORK_EXCEPTION",
];

/// The folder of a run. It is kept if the test fails.
struct Run {
    folder: Option<TempDir>,
    dir: PathBuf,
    command: Command,
}

impl Run {
    fn new(seed: u64, arguments: &str) -> Run {
        Run::with_release(kafka::RELEASE, seed, arguments)
    }

    fn with_release(release: &str, seed: u64, arguments: &str) -> Run {
        let folder = tempfile::Builder::new()
            .prefix("kraftd-test-")
            .tempdir()
            .expect("a folder");
        let classpath = kafka::classpath(release);
        let jars = Path::new(&classpath).parent().expect("a folder");
        symlink(jars, folder.path().join("libs")).expect("a link");
        let mut command = kraftd("chaos");
        command
            .env("KAFKA_HOME", folder.path())
            .envs(class_archive::option(release).map(|it| ("JAVA_TOOL_OPTIONS", it)))
            .arg("--dir")
            .arg(folder.path());
        command
            .args(["--seed", &seed.to_string()])
            .args(arguments.split_whitespace());
        Run {
            dir: folder.path().join(format!("seed-{seed}")),
            folder: Some(folder),
            command,
        }
    }

    /// Performs the run, and checks its exit code. Returns its output.
    #[track_caller]
    fn perform(&mut self, code: i32) -> String {
        let (_turn, mut said) = (turn(), String::new());
        let (reader, writer) = std::io::pipe().expect("a pipe");
        self.command
            .stdout(writer.try_clone().expect("the pipe twice"))
            .stderr(writer);
        let mut child = self.command.spawn().expect("kraftd");
        self.command.stdout(Stdio::null()).stderr(Stdio::null());
        let campaign = Duration::from_secs(variable("KRAFTD_CHAOS_SECONDS", 0));
        within(campaign + 2 * LIMIT, || {
            for line in BufReader::new(reader).lines().map_while(Result::ok) {
                println!("{line}");
                said += &format!("{line}\n");
            }
        });
        assert_eq!(child.wait_in_time().expect("its end").code(), Some(code));
        assert_eq!(self.processes(), []);
        said
    }

    fn events(&self) -> Vec<Event> {
        let lines =
            BufReader::new(File::open(self.dir.join("history.jsonl")).expect("a history")).lines();
        lines
            .map(|line| serde_json::from_str(&line.expect("a line")).expect("an event"))
            .collect()
    }

    fn file(&self, name: &str) -> String {
        fs::read_to_string(self.dir.join(name)).expect(name)
    }

    fn verdict(&self) -> Verdict {
        serde_json::from_str(&self.file("verdict.json")).expect("a verdict")
    }

    fn violations(&self) -> Vec<Violation> {
        self.verdict().violations.into_keys().collect()
    }

    /// Runs `kraftd chaos check`, and returns its output.
    #[track_caller]
    fn check_again(&self, code: i32) -> String {
        let output = kraftd("chaos")
            .arg("check")
            .arg(&self.dir)
            .output_in_time()
            .expect("kraftd");
        assert_eq!(output.status.code(), Some(code), "{output:?}");
        String::from_utf8_lossy(&output.stdout).into_owned()
    }

    /// Returns the processes that name the folder of the run.
    fn processes(&self) -> Vec<Pid> {
        let dir = self.dir.to_string_lossy();
        procfs::pids()
            .filter(|pid| {
                procfs::command_line(*pid)
                    .iter()
                    .any(|word| word.contains(&*dir))
            })
            .collect()
    }
}

impl Drop for Run {
    fn drop(&mut self) {
        if let Some(folder) = self.folder.take().filter(|_| std::thread::panicking()) {
            eprintln!("the run's folder is kept: {}", folder.keep().display());
        }
    }
}

#[test]
#[ignore = "scripts/test-long.sh runs it"]
fn real_processes_survive_the_faults_of_a_seed() {
    let (checker, mut kinds) = (
        porcupine::build(),
        Kind::named("all").expect("a known word"),
    );
    // The other faults need further flags, and have their own tests.
    kinds.retain(|it| Options::default().implies(*it));
    let decks = variable("KRAFTD_CHAOS_SECONDS", 0)
        .div_ceil(SECONDS_FOR_ALL_KINDS)
        .max(1);
    let length = format!("--rounds {}", decks * kinds.len() as u64);
    let mut run = Run::new(
        variable("KRAFTD_SEED", 1),
        &format!("--faults all {length}"),
    );
    let said = run.perform(0);
    assert!(
        !said.contains("left out"),
        "this machine cannot inject all faults"
    );

    let (mut operations, mut injected) = (Vec::<Operation>::new(), BTreeSet::new());
    for event in run.events() {
        match event {
            Event::Metadata(operation) => operations.push(operation),
            Event::Fault(it) => drop(injected.insert(it.fault)),
            Event::Send(it) => assert_eq!(it.call.outcome, Outcome::Done, "{it:?}"),
            _ => {}
        }
    }
    let judged = porcupine::check(&checker, &operations, &run.dir);
    println!(
        "Porcupine passes {}",
        judged.unwrap_or_else(|wrong| panic!("Porcupine objects:\n{wrong}"))
    );
    let errors: BTreeSet<&str> = operations
        .iter()
        .filter_map(|it| it.call.error.as_deref())
        .collect();
    assert!(errors.is_subset(&EXPECTED_ERRORS.into()), "{errors:?}");
    let missing: Vec<&Kind> = kinds.iter().filter(|it| !injected.contains(it)).collect();
    assert!(missing.is_empty(), "faults that never came: {missing:?}");
    let done = operations
        .iter()
        .filter(|it| it.call.outcome == Outcome::Done);
    let seconds = operations.last().map_or(0, |it| it.call.end_us / 1_000_000);
    assert!(
        done.count() as u64 >= seconds * LEAST_PER_SECOND,
        "there was hardly any service"
    );

    edn::assert_is_readable(&run.dir, "kill-leader");
    run.check_again(0);
    let history = run.file("history.jsonl");
    let kept = history
        .lines()
        .find(|it| it.contains(r#""type":"kept""#))
        .expect("a message");
    fs::write(
        run.dir.join("history.jsonl"),
        history.replace(&format!("{kept}\n"), ""),
    )
    .expect("writes");
    assert!(run.check_again(1).contains("Messages were lost (1)"));
}

#[test]
fn a_producer_with_acks_1_loses_messages() {
    let sample = samples::find("CHAOS.md", "--producer-property acks=1");
    let arguments = sample.command.strip_prefix("kraftd chaos --seed 7 ");
    let mut run = Run::new(7, arguments.expect("a run of seed 7"));
    sample.assert_shows(&run.perform(1));
    assert!(run.violations().contains(&Violation::LostMessage));
    assert!(
        run.dir.join("controller-1/data/meta.properties").exists(),
        "the disks are kept"
    );
    edn::assert_is_readable(&run.dir, "isolate-leader");
}

#[test]
fn a_program_asks_for_faults_and_its_exit_code_counts() {
    let script = "kraftd chaos inject kill-leader kraftd-chaos-0 --for 1h; kraftd chaos inject kill-leader orders-0; \
                  kraftd chaos inject kill-coordinator '<i>' --for 0s; kraftd chaos heal; echo at $KAFKA_BOOTSTRAP_SERVERS; exit 5";
    let mut run = Run::new(7, "--faults none --no-namespaces -- sh -c");
    run.command.arg(script);
    let said = run.perform(1);
    for text in [
        ", the leader of kraftd-chaos-0",
        "there is no partition orders-0",
        "all nodes have caught up",
        "\nat 127.",
    ] {
        assert!(said.contains(text), "{text}");
    }
    assert_eq!(run.violations(), [Violation::ProgramFailed]);
    let page = run.file("report.html");
    assert!(page.contains("&lt;i&gt;") && !page.contains("<i>"));
}

/// The program sends one ApiVersions request, uses a port of this machine, and then hangs.
#[test]
fn a_program_and_its_service_run_on_the_host_until_the_timeout() {
    let database = TcpListener::bind("127.0.0.1:0").expect("a port");
    let script = r"exec 3<>/dev/tcp/${KAFKA_BOOTSTRAP_SERVERS/://} 4<>/dev/tcp/127.0.0.1/$0; \
                   printf '\0\0\0\12\0\22\0\0ping\0\0' >&3; head -c 8 <&3 | tail -c 4; kraftd chaos ready >/dev/null; trap 'echo -n pong' EXIT; sleep 999";
    let mut run = Run::new(
        7,
        "--voters 1 --brokers 1 --faults kill-service,stop-service --rounds 2 --timeout 15s --wait-for-ready \
         --consumer-property max.poll.records=1 --broker-property transaction.max.timeout.ms=30000 --service",
    );
    run.command.args([
        "echo started; sh -c 'trap \"sleep 2; echo stopped; exit\" TERM; sleep 999 & wait'; echo \
         too far",
        "--",
        "bash",
        "-ec",
        script,
    ]);
    run.command.arg(
        database
            .local_addr()
            .expect("an address")
            .port()
            .to_string(),
    );
    assert!(run.perform(1).contains("within 15s (--timeout)"));
    assert_eq!(run.violations(), [Violation::ProgramFailed]);
    assert_eq!(run.file("program.log"), "pingpong");
    assert!(!run.file("service.log").contains("too far"));
    assert!(
        run.file("service.log")
            .starts_with("started\nstarted\nstopped\n")
    );
}

#[test]
fn a_program_that_never_connects_proves_nothing() {
    let mut run = Run::new(
        7,
        "--voters 1 --brokers 1 --no-namespaces --faults kill-controller,isolate-leader -- true",
    );
    assert!(run.perform(2).contains("never connected"));
    let verdict = run.verdict();
    assert_eq!(
        (&*verdict.result, verdict.seed, &*verdict.kafka_version),
        ("INCOMPLETE", 7, kafka::RELEASE)
    );
    assert_eq!(
        Vec::from_iter(verdict.faults_left_out.values()),
        ["the run ended first", "--no-namespaces is set"]
    );
}

#[test]
fn a_mistyped_service_ends_the_run() {
    let said = Run::new(7, "--voters 1 --brokers 1 --service ./nothing -- sleep 999").perform(2);
    assert!(said.contains("with code 127") && said.contains("never stayed up"));
}

/// The program and a broker are suspended, and ignore SIGTERM.
#[test]
fn a_killed_run_leaves_its_evidence_and_nothing_running() {
    let script = "kraftd chaos inject pause-broker --for 1h; setsid sh -c 'trap : TERM; touch $0/ready; kill -STOP $$' $CHAOS_RUN_DIR";
    for (sandbox, signal) in [
        ("", Signal::KILL),
        ("--no-namespaces", Signal::KILL),
        ("", Signal::TERM),
    ] {
        let _turn = turn();
        let mut run = Run::new(
            7,
            &format!("--voters 1 --brokers 1 --faults none {sandbox} -- sh -c"),
        );
        let mut child = run.command.arg(script).spawn().expect("kraftd");
        wait_for("the program", START_TIMEOUT, || {
            run.dir
                .join("ready")
                .exists()
                .then_some(())
                .ok_or_else(String::new)
        });
        run.check_again(2);
        assert!(!run.dir.join("report.html").exists(), "the run goes on");
        let below = procfs::running_descendants(Pid::from_child(&child));
        assert!(below.len() >= 6, "{below:?}");
        kill_process(Pid::from_child(&child), signal).expect("it runs");
        child.wait_in_time().expect("its end");
        wait_for(
            "all processes to end",
            Duration::from_secs(10),
            || match below
                .iter()
                .find(|it| procfs::stat(**it).is_some_and(|it| it.runs()))
            {
                Some(pid) => Err(procfs::command_line(*pid).join(" ")),
                None => Ok(()),
            },
        );
        if signal == Signal::KILL {
            run.check_again(2);
        }
        assert_eq!(run.verdict().result, "INCOMPLETE");
        for name in ["report.html", "history.edn", "program.log"] {
            assert!(run.file(name).contains("pause-broker"), "{name}");
        }
    }
}

#[test]
fn mistakes_have_the_exit_code_2_and_a_remedy() {
    let cases = [
        ("--faults kill-everything", "kill-leader"),
        ("--for 90", "such as 90s"),
        ("--broker-property log.dirs=/var", "sets log.dirs itself"),
        (
            "--broker-property min.insync.replica=3",
            "min.insync.replicas",
        ),
        (
            "--controller-property num.replica.fetchers=2",
            "Use --broker-property",
        ),
        ("--faults kill-service", "they need --service"),
        ("-- ./no-such-program", "no such executable file"),
        (
            "--faults isolate --no-namespaces",
            "left out, because --no-namespaces is set",
        ),
    ];
    for (arguments, text) in cases {
        let output = Run::new(7, arguments)
            .command
            .output_in_time()
            .expect("kraftd");
        let said = String::from_utf8_lossy(&output.stderr);
        assert!(
            output.status.code() == Some(2) && said.contains(text),
            "{arguments}: {said}"
        );
    }
}

#[test]
#[ignore = "scripts/test-long.sh runs it"]
fn documented_example_fails_until_it_is_fixed() {
    let source = fs::read_to_string(repository("examples/Orders.java")).expect("the example");
    for (acks, code) in [(r#""acks", "1""#, 1), (r#""acks", "all""#, 0)] {
        let mut run = Run::new(7, "--faults isolate-leader -- sh -c");
        let file = run.dir.with_file_name("Orders.java");
        fs::write(&file, source.replace(r#""acks", "1""#, acks)).expect("a copy");
        run.command
            .arg(r#"java -cp "$KAFKA_LIBS/*" "$0""#)
            .arg(file);
        assert_eq!(run.perform(code).contains("Your program failed"), code == 1);
    }
}

#[test]
#[ignore = "scripts/test-long.sh runs it"]
fn documented_results_hold() {
    let manual = fs::read_to_string(repository("docs/CHAOS.md")).expect("the manual");
    let rows = Vec::from_iter(
        manual
            .lines()
            .filter_map(|it| it.strip_prefix("| `--faults ")),
    );
    assert!(rows.len() >= 5);
    for row in rows {
        let [arguments, release, result] =
            Vec::from_iter(row.split('|').take(3).map(|it| it.trim_matches([' ', '`'])))[..]
        else {
            panic!("{row}");
        };
        let mut run = Run::with_release(release, 7, &format!("--rounds 1 --faults {arguments}"));
        assert!(
            run.perform((result != "PASSED").into()).contains(result),
            "{row}"
        );
    }
}

#[test]
#[ignore = "scripts/test-long.sh runs it"]
fn documented_rehearsal_passes_with_drains_and_changes_of_voters() {
    let faults = "--faults drain,remove,kill-active-controller,kill-leader,isolate-controller";
    let mut run = Run::new(
        variable("KRAFTD_SEED", 1),
        &format!("--controllers mixed --dynamic-quorum --brokers 4 {faults}"),
    );
    let said = run.perform(0);
    assert_eq!(
        [", to kraftd", ", to Java"].map(|it| said.matches(it).count()),
        [3, 3]
    );
    assert_eq!(run.verdict().faults_left_out, [].into());
}

#[test]
#[ignore = "scripts/test-long.sh runs it"]
fn documented_flaky_network_loses_nothing() {
    let kinds = BTreeSet::from_iter(Kind::named("flaky").expect("a known word"));
    let arguments = format!("--faults flaky --rounds {}", kinds.len());
    let mut run = Run::new(variable("KRAFTD_SEED", 1), &arguments);
    run.perform(0);
    let injected = run.events().into_iter().filter_map(|event| match event {
        Event::Fault(it) => Some(it.fault),
        _ => None,
    });
    assert_eq!(BTreeSet::from_iter(injected), kinds);
}
