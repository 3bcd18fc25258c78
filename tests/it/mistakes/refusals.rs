//! Operators often set a key only in the brokers' files. The response is Kafka's, so the log names the key.

use kraftd::protocol::messages::create_delegation_token::CreateDelegationTokenRequest;
use testing::{broker, requests};

use crate::{
    cli::home::wait_until,
    server::sasl::{PLAIN, start_with},
};

#[test]
fn a_refusal_that_the_file_causes_names_the_key() {
    let controllers = start_with(
        &format!("{PLAIN}delete.topic.enable=false\ndefault.replication.factor=3\n"),
        &[],
        "",
    );
    let (voters, connector) = (
        controllers.identity(0, &[]).voters,
        controllers.connector(0),
    );
    for (version, request, words) in [
        (
            5,
            requests::delete_by_name(&["orders"]),
            "has delete.topic.enable=false",
        ),
        (
            7,
            broker::topic("orders", 1, -1).into(),
            "has default.replication.factor=3",
        ),
        (
            3,
            requests::allow_reading("alice", "orders"),
            "lacks authorizer.class.name",
        ),
        (
            3,
            CreateDelegationTokenRequest::default().into(),
            "lacks delegation.token.secret.key",
        ),
    ] {
        wait_until(words, || {
            for voter in &voters {
                let _may_be_standby = connector
                    .connect((&voter.host, voter.port))
                    .and_then(|mut it| it.exchange(&request, version));
            }
            let mut nodes = controllers.cluster.controllers.iter();
            nodes.any(|it| it.log_text().contains(words))
        });
    }
}
