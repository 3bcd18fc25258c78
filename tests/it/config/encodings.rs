//! Files that editors and spreadsheets save in an encoding or format that Java misreads.

use std::{fs, path::Path};

use kraftd::config::{Config, Environment, values::Values};

use crate::cli::config_commands::{CONTROLLER, ConfigFile};

#[test]
fn utf_16_and_binary_files_are_rejected() {
    let utf_16 = |encode: fn(u16) -> [u8; 2], mark: &[u8]| {
        let text = CONTROLLER.encode_utf16().flat_map(encode);
        mark.iter().copied().chain(text).collect::<Vec<u8>>()
    };
    let cause = "cannot read FILE: it is saved as UTF-16, which Java does not read either\nhint: save it as UTF-8; Notepad \
                 calls UTF-16 `Unicode`, and PowerShell writes it with `>`";
    for bytes in [
        utf_16(u16::to_le_bytes, b"\xff\xfe"),
        utf_16(u16::to_be_bytes, b"\xfe\xff"),
        utf_16(u16::to_le_bytes, b""),
    ] {
        ConfigFile::new(&bytes).assert_refused(cause);
    }
    // A file system may leave such a file after a power failure.
    let torn = [CONTROLLER.as_bytes(), &[0; 64]].concat();
    ConfigFile::new(&torn).assert_refused(
        "cannot read FILE: the file contains NUL bytes\nhint: check the path. If it is right, \
         the file is corrupt: restore it from a backup",
    );
    let long = format!("{CONTROLLER}{}", "# no end\n".repeat(120_000));
    ConfigFile::new(long.as_bytes()).assert_refused(
        "cannot read FILE: it is larger than 1 MiB, the limit for a configuration file",
    );
}

#[test]
fn values_that_java_decodes_differently_cause_a_warning() {
    let with = |line: &str| CONTROLLER.replace("log.dirs=DATA\n", line);
    let beyond = "log.dirs contains non-ASCII characters, and Java reads this file as ISO-8859-1";
    ConfigFile::utf_8(&with("log.dirs=DATA/données\n")).assert_warned(&[&format!(
        "{beyond}, not as UTF-8: the value is DATA/donnÃ©es. For DATA/données write \
         DATA/donn\\u00e9es"
    )]);
    // The letter in Windows-1252, and in the code page of a French Windows console.
    for (letter, shown) in [("é", "é"), ("\u{82}", "\\u0082")] {
        ConfigFile::latin_1(&with(&format!("log.dirs=DATA/donn{letter}es\n"))).assert_warned(&[
            &format!(
                "{beyond}: the value is DATA/donn{shown}es. If that is wrong, write each of them \
                 as an escape such as \\u00e9"
            ),
        ]);
    }
    let blank = "log.dirs contains a no-break space, which Java reads as part of the value: DATA\\u00a0. Delete it";
    ConfigFile::utf_8(&with("log.dirs=DATA\u{a0}\n")).assert_warned(&[blank]);
    ConfigFile::latin_1(&with("log.dirs=DATA\u{a0}\n")).assert_warned(&[blank]);
    // The correct escape, and a comment.
    ConfigFile::utf_8(&with("# données\nlog.dirs=DATA/donn\\u00e9es\n")).assert_warned(&[]);
    // A value that may be a password is not printed.
    ConfigFile::utf_8(&format!("{CONTROLLER}ssl.key.password=geheimnisträger\n")).assert_warned(&[
        "ssl.key.password contains non-ASCII characters, and Java reads this file as ISO-8859-1: \
         write each of them as an escape such as \\u00e9",
    ]);
}

#[test]
fn keys_with_invisible_characters_cause_a_warning() {
    for (text, warning) in [
        (
            format!("\u{feff}# A controller.\n{CONTROLLER}"),
            "the file begins with a byte order mark, which Java reads as part of the first line: save it as UTF-8 \
             without one",
        ),
        (
            format!("\u{feff}num.partitions=3\n{CONTROLLER}"),
            "num.partitions has no effect: the file begins with a byte order mark, which Java reads as part of the \
             first line: save it as UTF-8 without one",
        ),
        (
            format!("{CONTROLLER}\u{a0}num.partitions=3\n"),
            "num.partitions has no effect: delete the no-break space in \\u00a0num.partitions",
        ),
        (
            format!("{CONTROLLER}\"early.start.listeners=A,B\"\n"),
            "early.start.listeners has no effect: delete the quotation marks around the line that begins with \
             \"early.start.listeners",
        ),
    ] {
        ConfigFile::utf_8(&text).assert_warned(&[warning]);
    }
    // If the key is required, the warning becomes the hint of the error.
    let missing = CONTROLLER.replace("process.roles", "\u{a0}process.roles");
    ConfigFile::utf_8(&missing).assert_refused(
        "FILE: Missing required configuration \"process.roles\" which has no default value.\n\
         hint: delete the no-break space in \\u00a0process.roles",
    );
    let quoted = CONTROLLER.replace(
        "controller.quorum.voters=1@localhost:PORT",
        "\"controller.quorum.voters=1@localhost:PORT,2@localhost:1\"",
    );
    ConfigFile::utf_8(&quoted).assert_refused(
        "FILE: If using process.roles, either controller.quorum.bootstrap.servers must contain \
         the set of bootstrap controllers or controller.quorum.voters must contain a parseable \
         set of controllers.\n\
         hint: delete the quotation marks around the line that begins with \
         \"controller.quorum.voters",
    );
}

#[test]
fn comments_and_quotes_inside_values_cause_a_warning() {
    let comment =
        "a comment needs a line of its own: after a value, it is read as part of the value";
    let text =
        format!("{CONTROLLER}broker.rack=a # on the left\nssl.keystore.location=\"/keys\"\n")
            .replace("log.dirs=DATA", "log.dirs=DATA   # the big disk");
    ConfigFile::utf_8(&text).assert_warned(&[
        &format!("log.dirs has the directory DATA   # the big disk: {comment}"),
        &format!("broker.rack is a # on the left: {comment}"),
        "ssl.keystore.location is \"/keys\": the quotes are read as part of the value; remove them",
    ]);
}

/// Numbers and words that contain something invisible or easily overlooked.
#[test]
fn errors_name_invisible_characters_in_a_value() {
    for (line, message) in [
        (
            "num.partitions=3\u{a0}",
            "Invalid value 3Â\\u00a0 for configuration num.partitions: Not a number of type INT\nhint: delete the no-break \
             space in 3\\u00a0",
        ),
        (
            "num.partitions=\"3\"",
            "Invalid value \"3\" for configuration num.partitions: Not a number of type INT\nhint: the quotes are read as part of the value; remove them",
        ),
        (
            "num.partitions=３",
            "Invalid value ï¼\\u0093 for configuration num.partitions: Not a number of type INT\nhint: in ３, replace ３ with 3 (in ASCII)",
        ),
    ] {
        ConfigFile::utf_8(&format!("{CONTROLLER}{line}\n"))
            .assert_refused(&format!("FILE: {message}"));
    }
}

/// Returns the errors and warnings of a file.
fn all_said(text: &str) -> String {
    let dir = tempfile::tempdir().expect("a folder");
    let path = dir.path().join("server.properties");
    fs::write(&path, text).expect("writes");
    let values = Values::load(&path, &[], &Environment::default()).expect("reads");
    let warnings = values
        .warnings
        .iter()
        .map(ToString::to_string)
        .collect::<Vec<_>>();
    let errors = Config::of(values).err().map(|error| error.to_string());
    errors
        .into_iter()
        .chain(warnings)
        .collect::<Vec<_>>()
        .join("\n")
}

#[test]
fn full_width_characters_are_to_be_replaced_and_not_escaped() {
    for (line, advice) in [
        ("controller.quorum.voters=1@a:1，2@b:2", "replace ， with ,"),
        ("listeners=CONTROLLER://：9093", "replace ： with :"),
        ("log.dirs=/数据/a，/数据/b", "replace ， with ,"),
        (
            "num.partitions＝3",
            "num.partitions has no effect: replace ＝ with =",
        ),
        (
            "ssl.key.password：hunter2",
            "ssl.key.password has no effect: replace ： with :",
        ),
    ] {
        let said = all_said(&format!("{CONTROLLER}{line}\n"));
        assert!(
            said.contains(advice) && !said.contains("\\uff") && !said.contains("hunter2"),
            "{said}"
        );
    }
    let said = all_said(&CONTROLLER.replace("node.id=", "node.id＝"));
    assert!(
        said.contains("no default value.\nhint: replace ＝ with ="),
        "{said}"
    );
}

#[test]
fn all_blanks_of_a_pasted_file_are_named_at_once() {
    let said = all_said(&format!(
        "{CONTROLLER}controller.quorum.voters=1@a a:1,2@b b:2\nlistener.security.protocol.map=CONTROLLER:PLA INTEXT\n\
         advertised.listeners=CONTROLLER://c c:3\nnum.partitions=4 4\n"
    ));
    for pasted in [
        "1@a a:1",
        "2@b b:2",
        "PLA INTEXT",
        "CONTROLLER://c c:3",
        "4 4",
    ] {
        assert_eq!(
            said.matches(&format!("remove the space in '{pasted}'"))
                .count(),
            1,
            "{said}"
        );
    }
}

#[test]
fn the_cause_of_an_unreadable_file_is_named() {
    let dir = tempfile::tempdir().expect("a folder");
    let path = dir.path().join("server.properties");
    fs::write(&path, "\u{feff}process.roles=controller\n").expect("writes");
    let error = Config::load(&path, &[])
        .expect_err("incomplete")
        .to_string();
    assert!(
        error.contains("hint: the file begins with a byte order mark"),
        "{error}"
    );
    fs::write(&path, "log.dirs=C:\\users\n").expect("writes");
    let error = Config::load(&path, &[]).expect_err("no escape").to_string();
    let expected = format!(
        "cannot read {}: line 1: Malformed \\uxxxx encoding.\nhint: \\u must be followed by four hexadecimal digits; \
         write a literal backslash twice",
        path.display()
    );
    assert_eq!(error, expected);
}

/// Blanks at the ends of lines, around the first `=` and before a key, which often come from copying.
#[test]
fn stray_blanks_change_no_value() {
    let sample = Path::new(env!("CARGO_MANIFEST_DIR")).join("config/controller.properties");
    let sample = fs::read_to_string(sample).expect("our sample");
    let spaced = |line: &str| match line.split_once('=') {
        Some((key, value)) if !line.starts_with('#') => format!(" \t{key} = {value} \t\n"),
        _ => format!("{line}  \n"),
    };
    let dir = tempfile::tempdir().expect("a folder");
    let settings = |text: &str| {
        let path = dir.path().join("server.properties");
        fs::write(&path, text).expect("writes");
        let identity = Config::load(&path, &[]).expect("loads").identity;
        assert_eq!(identity.values.warnings, []);
        identity.values.all_set().clone()
    };
    let with_blanks: String = sample.lines().map(spaced).collect();
    assert_eq!(settings(&with_blanks), settings(&sample));
}

/// A blank after the backslash ends the line, in Java too.
#[test]
fn a_blank_after_a_continuation_backslash_is_reported() {
    let voters = CONTROLLER.replace(
        "localhost:PORT\nl",
        "localhost:PORT,\\ \n  2@localhost:1\nl",
    );
    assert_ne!(voters, CONTROLLER);
    ConfigFile::utf_8(&voters).assert_refused(
        "FILE: Invalid configuration value for controller.quorum.voters. Each entry should be in \
         the form `{id}@{host}:{port}`.\n\
         hint: remove the extra comma",
    );
}
