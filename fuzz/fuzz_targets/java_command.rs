//! Reads any lines as the words after `java`, as the launcher does. Its child processes must get the same options.
#![no_main]

use std::process::Command;

use kraftd::config::{Environment, JavaCommand, Monitoring, values::Values};
use libfuzzer_sys::fuzz_target;

fuzz_target!(|text: &str| {
    let words = Vec::from_iter(text.lines());
    let Some((java, _, arguments)) = JavaCommand::parse(&words) else {
        return;
    };
    assert_eq!(java.options.len() + 1 + arguments.len(), words.len());
    let mut child = Command::new("kraftd");
    java.pass_to(&mut child);
    let variables = child
        .get_envs()
        .filter_map(|(name, value)| Some((name.to_str()?.to_owned(), value?.to_str()?.to_owned())));
    let environment = Environment(variables.collect());
    assert_eq!(JavaCommand::of(&environment), Some(java));
    let overrides = Vec::from_iter(
        arguments
            .iter()
            .filter(|it| it.contains('='))
            .map(ToString::to_string),
    );
    let _exporter = Values::read("/dev/null".as_ref(), &overrides, &environment)
        .and_then(|it| Monitoring::of(&it));
});
