//! Files that editors and spreadsheets save in an encoding or format that Java misreads.

use std::{fs, path::Path};

use kraftd::config::{ClientSecurity, Config, Environment, values::Values};

use crate::cli::config_commands::{CONTROLLER, ConfigFile};

const NOT_ASCII: &str = "has a character outside ASCII, which Java reads as ISO-8859-1. Replace it with its ASCII form, delete it, or write it as an escape such as \\u00e9";

/// Returns the warning for the line after those of [`CONTROLLER`].
fn not_ascii_at(column: usize) -> String {
    format!(
        "line {}, column {column} {NOT_ASCII}",
        CONTROLLER.lines().count() + 1
    )
}

#[test]
fn utf_16_and_binary_files_are_rejected() {
    let utf_16 = |encode: fn(u16) -> [u8; 2], mark: &[u8]| {
        let text = CONTROLLER.encode_utf16().flat_map(encode);
        mark.iter().copied().chain(text).collect::<Vec<u8>>()
    };
    for (bytes, name) in [
        (utf_16(u16::to_le_bytes, b"\xff\xfe"), "UTF-16LE"),
        (utf_16(u16::to_be_bytes, b"\xfe\xff"), "UTF-16BE"),
    ] {
        ConfigFile::new(&bytes).assert_refused(&format!(
            "cannot read FILE: it is saved as {name}, which Java does not read either. Save it as UTF-8 without a byte \
             order mark"
        ));
    }
    // A file system may leave the first after a power failure.
    for bytes in [
        [CONTROLLER.as_bytes(), &[0; 64]].concat(),
        utf_16(u16::to_le_bytes, b""),
    ] {
        ConfigFile::new(&bytes).assert_refused(
            "cannot read FILE: it contains NUL bytes. If it is the right file, save it as UTF-8, or restore it from a \
             backup",
        );
    }
    let long = format!("{CONTROLLER}{}", "# no end\n".repeat(120_000));
    ConfigFile::new(long.as_bytes()).assert_refused(
        "cannot read FILE: it is larger than 1 MiB, the limit for a configuration file",
    );
}

#[test]
fn values_that_java_decodes_differently_cause_a_warning() {
    // The letter in UTF-8, in Windows-1252, and in the code page of a French Windows console. Then a no-break space.
    let line = |letter: &str| format!("{CONTROLLER}broker.rack=donn{letter}es\n");
    for file in [
        ConfigFile::utf_8(&line("é")),
        ConfigFile::latin_1(&line("é")),
        ConfigFile::latin_1(&line("\u{82}")),
        ConfigFile::utf_8(&line("\u{a0}")),
        ConfigFile::latin_1(&line("\u{a0}")),
    ] {
        file.assert_warned(&[&not_ascii_at(17)]);
    }
    // The correct escape, and a comment.
    ConfigFile::utf_8(&format!("# données\n{}", line("\\u00e9"))).assert_warned(&[]);
    // A value that may be a password is not printed.
    ConfigFile::utf_8(&format!("{CONTROLLER}ssl.key.password=geheimnisträger\n"))
        .assert_warned(&[&not_ascii_at(29)]);
}

#[test]
fn a_byte_order_mark_is_refused_if_it_changes_a_key() {
    ConfigFile::utf_8(&format!("\u{feff}# A controller.\n{CONTROLLER}")).assert_warned(&[]);
    ConfigFile::utf_8(&format!("\u{feff}num.partitions=3\n{CONTROLLER}")).assert_refused(
        "cannot read FILE: it has a byte order mark, which Java reads as part of the line with num.partitions. Save it \
         as UTF-8 without that mark",
    );
}

#[test]
fn a_command_does_not_use_plain_text_because_of_an_invisible_character() {
    let dir = tempfile::tempdir().expect("a folder");
    let path = dir.path().join("client.properties");
    for (first, cause) in [("\u{feff}", "a byte order mark"), ("\u{a0}", NOT_ASCII)] {
        fs::write(&path, format!("{first}security.protocol=SSL\n")).expect("writes");
        let error = ClientSecurity::load(&path)
            .err()
            .expect("an error")
            .to_string();
        assert!(error.contains(cause), "{error}");
    }
}

#[test]
fn keys_with_invisible_characters_cause_a_warning() {
    ConfigFile::utf_8(&format!("{CONTROLLER}\u{a0}num.partitions=3\n"))
        .assert_warned(&[&not_ascii_at(1)]);
    ConfigFile::utf_8(&format!("{CONTROLLER}\"early.start.listeners=A,B\"\n")).assert_warned(&[
        "early.start.listeners has no effect: delete the quotation marks around the line that begins with \
         \"early.start.listeners",
    ]);
    // If the key is required, the warning becomes the hint of the error.
    let missing = CONTROLLER.replace("process.roles", "\u{a0}process.roles");
    ConfigFile::utf_8(&missing).assert_refused(&format!(
        "FILE: Missing required configuration \"process.roles\" which has no default value.\n\
         hint: the line with process.roles {NOT_ASCII}"
    ));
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
            format!("Invalid value 3Â\u{a0} for configuration num.partitions: Not a number of type INT\nhint: the value {NOT_ASCII}"),
        ),
        (
            "num.partitions=\"3\"",
            "Invalid value \"3\" for configuration num.partitions: Not a number of type INT\nhint: the quotes are read as part of the value; remove them".to_owned(),
        ),
        (
            "num.partitions=３",
            format!("Invalid value ï¼\\u0093 for configuration num.partitions: Not a number of type INT\nhint: the value {NOT_ASCII}"),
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
fn full_width_characters_are_located_and_show_no_secret() {
    for (line, column) in [
        ("controller.quorum.voters=1@a:1，2@b:2", 31),
        ("listeners=CONTROLLER://：9093", 24),
        ("log.dirs=/a，/b", 12),
        ("num.partitions＝3", 15),
        ("ssl.key.password：hunter2", 17),
    ] {
        let said = all_said(&format!("{CONTROLLER}{line}\n"));
        assert!(
            said.contains(&not_ascii_at(column)) && !said.contains("hunter2"),
            "{said}"
        );
    }
    let said = all_said(&CONTROLLER.replace("node.id=", "node.id＝"));
    assert!(
        said.contains(&format!(
            "no default value.\nhint: the line with node.id {NOT_ASCII}"
        )),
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
    assert!(error.contains("it has a byte order mark"), "{error}");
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
