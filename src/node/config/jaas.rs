//! The syntax in which Kafka's users write SASL credentials: the value of `sasl.jaas.config` (`JaasConfig`), and the
//! file that the system property `java.security.auth.login.config` names (`sun.security.provider.ConfigFile`).
//!
//! Both consist of login modules: a class, a flag, options and a semicolon. In the file, modules are grouped in named
//! sections. Words follow the rules of Java's `StreamTokenizer`.

use std::{collections::BTreeMap, fmt, iter::Peekable, str::Chars};

use super::Problem;

/// The class of a login module and its options, such as `username`.
#[derive(Clone, PartialEq, Eq)]
pub struct LoginModule {
    pub class: String,
    pub options: BTreeMap<String, String>,
}

/// Does not print the options, because some of them are passwords.
impl fmt::Debug for LoginModule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} [hidden]", self.class)
    }
}

const QUOTE: &str = "write NAME=\"VALUE\", with straight quotation marks: an unquoted value may contain only letters, \
                     digits, '_', '-', '.' and '$', and must not begin with a digit. In a .properties file, write a \
                     backslash in a value four times";
const SEMICOLON: &str =
    "put ; after the last option. If the value continues on the next line, end the line with \\";

/// Parses the value of `sasl.jaas.config`. Fails with Kafka's message.
pub fn parse(text: &str) -> Result<LoginModule, Problem> {
    let mut tokens = Tokens::of(text);
    let mut modules = Vec::new();
    while let Some(class) = tokens.next() {
        modules.push(module(class, &mut tokens)?);
    }
    match modules.len() {
        0 => Err(Problem::new("Login module not specified in JAAS config")),
        1 => Ok(modules.remove(0)),
        count => Err(Problem::new(format!(
            "JAAS config property contains {count} login modules, should be 1 module"
        ))
        .hint("give each mechanism a key of its own")),
    }
}

/// Parses a file, and returns its sections by name. `properties` are the system properties that values may contain as
/// `${NAME}`.
pub fn parse_file(
    text: &str,
    properties: &BTreeMap<String, String>,
) -> Result<BTreeMap<String, Vec<LoginModule>>, Problem> {
    let mut tokens = Tokens::of(text);
    let mut sections = BTreeMap::new();
    while let Some(token) = tokens.next() {
        let name = token
            .text()
            .ok_or_else(|| tokens.unexpected("the name of a section"))?;
        tokens.expect('{')?;
        let mut modules = Vec::new();
        loop {
            match tokens.next() {
                Some(Token::Symbol('}')) => break,
                Some(class) => modules.push(module(class, &mut tokens)?),
                None => return Err(tokens.unexpected("}")),
            }
        }
        tokens.expect(';')?;
        for value in modules
            .iter_mut()
            .flat_map(|module| module.options.values_mut())
        {
            *value = expand(value, properties)?;
        }
        if sections.insert(name.clone(), modules).is_some() {
            return Err(Problem::new(format!("the section {name} is defined twice")));
        }
    }
    Ok(sections)
}

/// Parses the rest of a login module, after its class.
fn module(class: Token, tokens: &mut Tokens) -> Result<LoginModule, Problem> {
    const FLAGS: [&str; 4] = ["required", "requisite", "sufficient", "optional"];
    let class = class.text().ok_or_else(|| {
        Problem::new("Login module not specified in JAAS config")
            .hint("begin with the name of its class, without quotation marks")
    })?;
    let flag = tokens
        .next()
        .ok_or_else(|| Problem::new("Login module control flag not specified in JAAS config"))?;
    let flag = flag.text().unwrap_or_default();
    if !FLAGS.iter().any(|known| known.eq_ignore_ascii_case(&flag)) {
        let flag = if class.contains('.') {
            &flag
        } else {
            printed(&flag)
        };
        let message = format!("Invalid login module control flag '{flag}' in JAAS config");
        return Err(Problem::new(message).hint("write CLASS required NAME=\"VALUE\";"));
    }
    let mut options = BTreeMap::new();
    loop {
        let key = match tokens.next() {
            Some(Token::Symbol(';')) => return Ok(LoginModule { class, options }),
            Some(key) => key.text(),
            None => {
                let message = "JAAS config entry not terminated by semi-colon";
                return Err(Problem::new(message).hint(SEMICOLON));
            }
        };
        let has_sign = tokens.next() == Some(Token::Symbol('='));
        let value = has_sign.then(|| tokens.next()).flatten();
        let (Some(key), Some(value)) = (&key, value.and_then(Token::text)) else {
            let key = key.as_deref().map_or("null", printed);
            let message = format!("Value not specified for key '{key}' in JAAS config");
            return Err(Problem::new(message).hint(QUOTE));
        };
        options.insert(key.clone(), value);
    }
}

/// Returns a word as it may be printed: if a password is not in quotation marks, a part of it may stand where the name
/// of an option belongs.
fn printed(word: &str) -> &str {
    const NAMES: [&str; 3] = ["username", "password", "tokenauth"];
    if NAMES.contains(&word) || word.starts_with("user_") {
        word
    } else {
        "[hidden]"
    }
}

/// Replaces `${NAME}` by the system property with this name.
fn expand(value: &str, properties: &BTreeMap<String, String>) -> Result<String, Problem> {
    let (mut expanded, mut rest) = (String::new(), value);
    while let Some((before, (name, after))) = rest
        .split_once("${")
        .and_then(|(before, rest)| Some((before, rest.split_once('}')?)))
    {
        let property = properties.get(name).ok_or_else(|| {
            Problem::new(format!("unable to expand property {name}")).hint(format!(
                "add -D{name}=VALUE to KAFKA_OPTS, or write the value itself"
            ))
        })?;
        expanded.extend([before, property]);
        rest = after;
    }
    Ok(expanded + rest)
}

#[derive(Debug, PartialEq, Eq)]
enum Token {
    /// A word, or a text in quotation marks.
    Text(String),
    /// Java takes a word that begins with a digit for a number, and ignores its text.
    Number,
    Symbol(char),
}

impl Token {
    fn text(self) -> Option<String> {
        match self {
            Token::Text(text) => Some(text),
            Token::Number | Token::Symbol(_) => None,
        }
    }
}

struct Tokens<'a> {
    rest: Peekable<Chars<'a>>,
    line: usize,
}

impl Tokens<'_> {
    fn of(text: &str) -> Tokens<'_> {
        Tokens {
            rest: text.chars().peekable(),
            line: 1,
        }
    }

    fn expect(&mut self, symbol: char) -> Result<(), Problem> {
        match self.next() {
            Some(Token::Symbol(found)) if found == symbol => Ok(()),
            _ => Err(self.unexpected(&symbol.to_string())),
        }
    }

    fn unexpected(&self, expected: &str) -> Problem {
        Problem::new(format!("line {}: expected {expected}", self.line)).hint(
            "a section has the form NAME { CLASS required OPTION=\"VALUE\"; }; with both \
             semicolons",
        )
    }

    fn step(&mut self) -> Option<char> {
        let next = self.rest.next();
        self.line += usize::from(next == Some('\n'));
        next
    }

    fn take_while(&mut self, mut belongs: impl FnMut(char) -> bool) -> String {
        let mut taken = String::new();
        while let Some(letter) = self.rest.next_if(|letter| belongs(*letter)) {
            taken.push(letter);
        }
        taken
    }

    /// Returns the text up to the closing quotation mark, or to the end of the line.
    fn quoted(&mut self, mark: char) -> String {
        let mut text = String::new();
        while let Some(letter) = self.rest.next_if(|next| !matches!(next, '\n' | '\r')) {
            match letter {
                letter if letter == mark => break,
                '\\' => text.extend(self.escaped()),
                letter => text.push(letter),
            }
        }
        text
    }

    fn escaped(&mut self) -> Option<char> {
        let letter = self.step()?;
        Some(match letter {
            'a' => '\x07',
            'b' => '\x08',
            'f' => '\x0c',
            'n' => '\n',
            'r' => '\r',
            't' => '\t',
            'v' => '\x0b',
            '0'..='7' => {
                // Up to three octal digits, and up to 377.
                let more = if letter <= '3' { 2 } else { 1 };
                let mut code = letter.to_digit(8)?;
                for _ in 0..more {
                    let digit = self.rest.next_if(|next| next.is_digit(8));
                    let Some(digit) = digit.and_then(|digit| digit.to_digit(8)) else {
                        break;
                    };
                    code = code * 8 + digit;
                }
                char::from_u32(code)?
            }
            letter => letter,
        })
    }

    /// Skips a comment, whose first `/` has been read.
    fn skip_comment(&mut self) {
        if self.rest.next_if_eq(&'*').is_none() {
            self.take_while(|letter| letter != '\n');
            return;
        }
        let mut last = ' ';
        while let Some(letter) = self.step() {
            if (last, letter) == ('*', '/') {
                return;
            }
            last = letter;
        }
    }
}

impl Iterator for Tokens<'_> {
    type Item = Token;

    fn next(&mut self) -> Option<Token> {
        let is_letter = |letter: char| {
            letter.is_ascii_alphabetic() || "_$-".contains(letter) || letter >= '\u{a0}'
        };
        let is_digit = |letter: char| letter.is_ascii_digit() || letter == '.' || letter == '-';
        loop {
            let letter = self.step()?;
            return Some(match letter {
                letter if letter <= ' ' => continue,
                '/' => {
                    self.skip_comment();
                    continue;
                }
                mark @ ('"' | '\'') => Token::Text(self.quoted(mark)),
                letter if is_digit(letter) => {
                    self.take_while(|letter| letter.is_ascii_digit() || letter == '.');
                    Token::Number
                }
                letter if is_letter(letter) => {
                    let rest = self.take_while(|letter| is_letter(letter) || is_digit(letter));
                    Token::Text(format!("{letter}{rest}"))
                }
                letter => Token::Symbol(letter),
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PLAIN: &str = "org.apache.kafka.common.security.plain.PlainLoginModule";

    fn options(text: &str) -> BTreeMap<String, String> {
        let module = parse(&format!("{PLAIN} required {text};")).expect("a module");
        assert_eq!(module.class, PLAIN);
        module.options
    }

    #[test]
    fn jaas_options_are_read_as_by_java() {
        for (text, key, value) in [
            ("username=admin", "username", "admin"),
            ("username = \"admin\"", "username", "admin"),
            ("password='it'", "password", "it"),
            (r#"password="a\"b\\c\101\t""#, "password", "a\"b\\cA\t"),
            ("/* a */ user_b-c=\"x;y=z\" // d", "user_b-c", "x;y=z"),
            ("\"user_CN=a\"=\"b\"", "user_CN=a", "b"),
        ] {
            // The semicolon would belong to a comment at the end of the text.
            let text = format!("{text}\n");
            let read = options(&text);
            assert_eq!(read.get(key).map(String::as_str), Some(value), "{text}");
        }
    }

    #[test]
    fn jaas_syntax_errors_get_javas_message_and_a_hint() {
        for (text, message) in [
            ("", "Login module not specified in JAAS config"),
            (
                "A",
                "Login module control flag not specified in JAAS config",
            ),
            (
                "A username=\"x\";",
                "Invalid login module control flag 'username' in JAAS config",
            ),
            (
                "A required username=\"x\"",
                "JAAS config entry not terminated by semi-colon",
            ),
            (
                "A required",
                "JAAS config entry not terminated by semi-colon",
            ),
            (
                "A required password=12345;",
                "Value not specified for key 'password' in JAAS config",
            ),
            (
                "A required password=secret!2;",
                "Value not specified for key 'null' in JAAS config",
            ),
            (
                "A required password=two words;",
                "Value not specified for key '[hidden]' in JAAS config",
            ),
            (
                "A required username;",
                "Value not specified for key 'username' in JAAS config",
            ),
            (
                "A required; B required;",
                "JAAS config property contains 2 login modules, should be 1 module",
            ),
        ] {
            let problem = parse(text).expect_err(text);
            assert_eq!(problem.message, message, "{text}");
            assert!(!problem.to_string().contains("secret"), "{problem}");
        }
    }

    #[test]
    fn a_jaas_file_is_split_into_sections() {
        let text = "// comment\nKafkaServer {\n  A required username=\"x\"\n  user_x=\"${who}-s\";\n  B required;\n};\n\
                    controller.KafkaServer { A required; };";
        let properties = [("who".to_owned(), "me".to_owned())].into();
        let sections = parse_file(text, &properties).expect("a file");
        assert_eq!(sections["KafkaServer"].len(), 2);
        assert_eq!(sections["KafkaServer"][0].options["user_x"], "me-s");
        assert_eq!(sections["controller.KafkaServer"].len(), 1);
        for wrong in [
            "KafkaServer { A required; }",
            "KafkaServer { A required;",
            "KafkaServer A required;",
            "K { A required a=\"${b}\"; };",
            "K { }; K { };",
        ] {
            assert!(parse_file(wrong, &properties).is_err(), "{wrong}");
        }
    }
}
