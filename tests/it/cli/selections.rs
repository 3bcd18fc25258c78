//! The options that select the topics of a plan, and the changes of the history.

use serde_json::json;

use super::{
    home::wait_until,
    inspect::{create, fields, local, remote, set_retention, start},
    moves::says,
};

#[test]
fn a_plan_takes_patterns_and_exclusions() {
    let (cluster, _) = start(1, &[]);
    for topic in ["__internal", "clicks", "orders-eu", "orders-us"] {
        create(&cluster, topic, &[&[101]], "1");
    }
    let drain = |options: &str| remote(&cluster, &format!("broker drain 101 {options}"));

    for (options, moved) in [
        ("--topic ord*", json!([["orders-eu"], ["orders-us"]])),
        (
            "--topic *-*,clicks --exclude-topic *us",
            json!([["clicks"], ["orders-eu"]]),
        ),
        (
            "--exclude-topic __*,tmp-*,orders-eu",
            json!([["clicks"], ["orders-us"]]),
        ),
    ] {
        assert_eq!(
            fields(&drain(&format!("{options} --json")), "moves", &["topic"]),
            moved
        );
    }
    for (options, refusal) in [
        ("--topic odr*", "No topic matches odr*."),
        ("--exclude-topic click", "There is no topic click."),
        ("--topic clicks --exclude-topic c*", "leaves no topic"),
        ("--topic !clicks", "use --exclude-topic"),
    ] {
        says(&drain(options), 1, refusal);
    }

    // The stored plan keeps the patterns, so the same command joins it.
    let running = "--topic ord* --exclude-topic orders-us --execute --no-wait";
    says(&drain(running), 0, "The controller has the request");
    says(&drain(running), 0, "The controller has the request");
    let command = "`kraftd broker drain 101 --topic 'ord*' --exclude-topic orders-us`";
    says(&drain("--topic clicks"), 1, command);
}

#[test]
fn the_history_selects_by_user_and_by_kind() {
    let (cluster, _) = start(1, &[]);
    create(&cluster, "orders", &[&[101]], "1");
    set_retention(&cluster, "orders", "1000");
    let kinds = |options: &str| {
        let output = local(&cluster, &format!("history --json --topic ord* {options}"));
        fields(&output, "changes", &["kind"])
    };
    let both = json!([["topicCreated"], ["setting"]]);
    // Until the controller has stored its first change, the command reads the log.
    wait_until("a stored history", || {
        local(&cluster, "history --user alice").status.success()
    });
    wait_until("both changes", || kinds("--user ANONYMOUS") == both);

    assert_eq!(kinds("--user alice --user User:ANONYMOUS"), both);
    assert_eq!(kinds("--user alice"), json!([]));
    assert_eq!(kinds("--kind setting,acl"), json!([["setting"]]));
    says(
        &local(&cluster, "history --kind topic"),
        1,
        "`topicDeleted`",
    );
    says(
        &remote(&cluster, "history --user alice"),
        1,
        "does not name users",
    );
}
