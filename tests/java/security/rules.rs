//! `ssl.principal.mapping.rules`, with the syntax of Java's regular expressions.

use kraftd::security::PrincipalMapping;

use super::{
    Table,
    Verdict::{self, Accepted, OnlyJava, Refused},
};

const NO_MATCH: Verdict = Refused("no rule matches");
const NAME: &str = "CN=Kafka-1.example,OU=Ops Team,O=Example";
const KELVIN: &str = "CN=\u{212a}afka";

pub fn add(table: &mut Table) {
    for (rule, name, verdict) in [
        (r"^CN=(\w+)$/$1/L", "CN=Kafka", Accepted),
        (r"^CN=(\w+)$/$1/L", KELVIN, NO_MATCH),
        (r"^CN=(\W)afka$/$1/", KELVIN, Accepted),
        (r"(?i)^cn=kafka$/kafka/", "CN=KAFKA", Accepted),
        (r"(?i)^cn=kafka$/kafka/", KELVIN, NO_MATCH),
        (r"(?i)^cn=([a-z]+)$/$1/L", KELVIN, NO_MATCH),
        (r"(?iu)^cn=müller$/x/", "CN=MÜLLER", Accepted),
        (r"(?i)^cn=müller$/x/", "CN=MÜLLER", NO_MATCH),
        (r"^(?i:cn)=([^k]+)$/$1/", "CN=Kafa", Accepted),
        (r"^CN=(?i)([^k]+)$/$1/", "CN=Kafa", NO_MATCH),
        (r"^((?i)cn)=kafka$/x/", "CN=KAFKA", NO_MATCH),
        (r"^CN=node(\d)$/$1/", "CN=node\u{661}", NO_MATCH),
        (r"^CN=a\sb$/x/", "CN=a\u{a0}b", NO_MATCH),
        (r"^CN=a\hb$/x/", "CN=a\u{a0}b", Accepted),
        (r"^CN=(.*)$/$1/", "CN=a\u{2028}b", NO_MATCH),
        (r"(?s)^CN=a.b$/x/", "CN=a\u{2028}b", Accepted),
        (r"^CN=(\p{Alpha}+)$/$1/", "CN=Müller", NO_MATCH),
        (r"^CN=(\p{L}+)$/$1/U", "CN=Müller", Accepted),
        (r"^CN=(\p{IsLatin}+)$/$1/", "CN=Müller", Accepted),
        (r"^CN=([\p{Alnum}\p{Punct}&&[^,]]+),.*$/$1/", NAME, Accepted),
        (r"^CN=([[:alpha:]]+)$/$1/", "CN=admin", NO_MATCH),
        (r"^CN=([\w-.]+),.*$/$1/", NAME, Accepted),
        (r"^CN=([a-zA-Z0-9.-]*).*$/$1/L", NAME, Accepted),
        (r"^CN=([a-z0-9-_.A-Z]+),.*$/$1/", NAME, Accepted),
        (r"^CN=([]~~a--]+)$/$1/", "CN=a", Refused("Invalid rule")),
        (r"^CN=([]~~a]+)$/$1/", "CN=]~a", Accepted),
        (
            r"^CN=(?<cn>[^,]+),OU=(?<ou>[^,]+),.*$/${cn}@${ou}/",
            NAME,
            Accepted,
        ),
        (
            r"^CN=(?<cn>[^,]+),.*$/${other}/",
            NAME,
            Refused("Illegal group reference"),
        ),
        (r"^CN=(.*),\QOU=Ops Team,O=Example\E$/$1/", NAME, Accepted),
        (r"^CN=\Qa.b\E+$/x/", "CN=axb", NO_MATCH),
        (r"^.*[Cc][Nn]=([^,]++).*$/$1/", NAME, Accepted),
        (r"^CN=(?!admin)(.{1,5}?)(?<=a)-.*$/$1/", NAME, Accepted),
        (r"^CN=\<(.)\1\>\x41\u0042$/$1/", "CN=<aa>AB", Accepted),
        (r"^.*\bOU=(\S+) .*\z/$1/", NAME, Accepted),
        (r"(?m)^CN=(.*)$/$1/", NAME, Accepted),
        (
            r"(?x)^CN= (.*)$/$1/",
            NAME,
            OnlyJava("does not support the flag (?x)"),
        ),
        (
            r"^CN=(\p{javaLetter}+)$/$1/",
            "CN=a",
            OnlyJava("does not support"),
        ),
        (r"^CN=(.*$/$1/", NAME, Refused("Invalid rule")),
    ] {
        let rules = format!("RULE:{rule}");
        let mapping = PrincipalMapping::parse(&rules);
        let answer =
            mapping.and_then(|mapping| mapping.apply(name).ok_or("no rule matches".to_owned()));
        let answer = answer.map(|user| format!("User:{user}"));
        table.add(
            &format!("{rules} for {name}"),
            verdict,
            &["rules", &rules, name],
            answer,
        );
    }
}
