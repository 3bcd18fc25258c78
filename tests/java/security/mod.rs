//! Shows the same certificates, stores, tokens and mapping rules to Kafka's own classes and to kraftd. kraftd must
//! never accept what Java refuses, and both must give a client the same name.

mod chains;
mod hosts;
mod rules;
mod stores;
mod tokens;

use std::path::Path;

use kraftd::{
    config::{Environment, tls::Tls as Settings, values::Values},
    server::security::Tls,
    transport::{
        tls::client_config,
        trial::{Refused, handshake},
    },
};
use testing::issuer::Issuer;

use crate::{kafka::RELEASE, oracle::Oracle};

/// What is expected of a case. The text is a part of the reason that kraftd gives.
#[derive(Clone, Copy, Debug)]
enum Verdict {
    Accepted,
    /// Later releases of Java refuse it.
    AcceptedByJava17,
    Refused(&'static str),
    /// docs/SECURITY.md lists these.
    OnlyJava(&'static str),
}

struct Case {
    name: String,
    verdict: Verdict,
    /// For the oracle.
    question: String,
    /// What kraftd says: the principal, or why it refuses.
    answer: Result<String, String>,
}

struct Table {
    issuer: Issuer,
    cases: Vec<Case>,
}

impl Table {
    fn add(
        &mut self,
        name: &str,
        verdict: Verdict,
        question: &[&str],
        answer: Result<String, String>,
    ) {
        self.cases.push(Case {
            name: name.to_owned(),
            verdict,
            question: question.join("\t"),
            answer,
        });
    }

    /// Writes settings for the next case, and returns the file.
    fn file(&self, role: &str, settings: &str) -> String {
        let name = format!("{}.{role}.properties", self.cases.len());
        self.issuer.write(&name, settings).display().to_string()
    }

    /// Adds a handshake between a client and a server with these settings, in both versions of TLS.
    fn connect(&mut self, name: &str, verdict: Verdict, [client, server, host]: [&str; 3]) {
        for version in ["TLSv1.3", "TLSv1.2"] {
            let client = self.file(
                "client",
                &format!("ssl.enabled.protocols={version}\n{client}"),
            );
            let server = self.file("server", &format!("ssl.client.auth=required\n{server}"));
            let answer = own_handshake(client.as_ref(), server.as_ref(), host);
            self.add(
                &format!("{name}, {version}"),
                verdict,
                &["tls", &client, &server, host],
                answer,
            );
        }
    }
}

fn values(file: &Path, environment: &Environment) -> Values {
    Values::read(file, &[], environment).expect("a readable file")
}

fn own_handshake(client: &Path, server: &Path, host: &str) -> Result<String, String> {
    let settings = |file| {
        let settings = Settings::of(&values(file, &Environment::default()), "any", "SSL");
        settings
            .map(|it| it.expect("a protocol with TLS"))
            .map_err(|error| error.to_string())
    };
    let client = client_config(&settings(client)?).map_err(|problem| problem.to_string())?;
    let server = Tls::new(&settings(server)?).map_err(|problem| problem.to_string())?;
    match handshake(&client, &server.server_config(), host) {
        Ok(certificate) => Ok(server
            .principal(certificate.as_ref())
            .expect("a name")
            .to_string()),
        Err(Refused::ByClient(why) | Refused::ByServer(why)) => Err(why),
    }
}

#[test]
fn kraftd_refuses_whom_java_refuses() {
    let mut table = Table {
        issuer: Issuer::with_authority(),
        cases: Vec::new(),
    };
    for add in [
        chains::add,
        hosts::add,
        stores::add,
        tokens::add,
        rules::add,
    ] {
        add(&mut table);
    }
    let questions: Vec<String> = table
        .cases
        .iter()
        .map(|case| case.question.clone())
        .collect();
    let mut oracle = Oracle::of_security(RELEASE);
    let is_java_17 = oracle.ask(&["release".to_owned()]) == ["User:17"];
    let answers = oracle.ask(&questions);
    let mut wrong = Vec::new();
    for (
        Case {
            name,
            verdict,
            answer,
            ..
        },
        of_java,
    ) in table.cases.iter().zip(answers)
    {
        let java_accepts = of_java.starts_with("User:");
        let is_right = match (verdict, answer) {
            (Verdict::Accepted, Ok(principal)) => *principal == of_java,
            (Verdict::AcceptedByJava17, Ok(principal)) => !is_java_17 || *principal == of_java,
            (Verdict::Refused(reason), Err(why)) => !java_accepts && why.contains(reason),
            (Verdict::OnlyJava(reason), Err(why)) => java_accepts && why.contains(reason),
            _ => false,
        };
        let line = format!(
            "{name}: expected {verdict:?}\n    kraftd: {answer:?}\n    Java: {of_java:.300}"
        );
        println!("{line}");
        wrong.extend((!is_right).then_some(line));
    }
    assert!(
        wrong.is_empty(),
        "{} of {} cases:\n{}",
        wrong.len(),
        questions.len(),
        wrong.join("\n")
    );
}
