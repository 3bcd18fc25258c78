//! The names in certificates, as text.

use core::net::IpAddr;

use x509_parser::{
    asn1_rs::{Any, Tag, ToDer},
    extensions::GeneralName,
    x509::{AttributeTypeAndValue, RelativeDistinguishedName, X509Name},
};

/// The attributes with a name. Java prints the others with the numbers of their type.
const KEYWORDS: &[(&str, &str)] = &[
    ("2.5.4.3", "CN"),
    ("2.5.4.6", "C"),
    ("2.5.4.7", "L"),
    ("2.5.4.8", "ST"),
    ("2.5.4.9", "STREET"),
    ("2.5.4.10", "O"),
    ("2.5.4.11", "OU"),
    ("0.9.2342.19200300.100.1.1", "UID"),
    ("0.9.2342.19200300.100.1.25", "DC"),
];

pub(super) fn alternative(name: &GeneralName) -> String {
    match name {
        GeneralName::DNSName(host) => format!("DNS:{host}"),
        GeneralName::IPAddress(bytes) => {
            let short = <[u8; 4]>::try_from(*bytes).map(IpAddr::from);
            let address = short.or_else(|_| <[u8; 16]>::try_from(*bytes).map(IpAddr::from));
            address.map_or("an invalid address".to_owned(), |address| {
                format!("IP:{address}")
            })
        }
        GeneralName::RFC822Name(address) => format!("email:{address}"),
        GeneralName::URI(uri) => format!("URI:{uri}"),
        GeneralName::DirectoryName(name) => format!("DirName:{}", print(name)),
        _ => "a name of another kind".to_owned(),
    }
}

/// Leaves out what does not count when names are compared: the types of strings, the case of letters, and blanks.
pub(super) fn canonical(name: &X509Name) -> String {
    let values = name
        .iter_attributes()
        .map(|it| decoded(it.attr_value()).unwrap_or_default());
    let values: Vec<String> = values.collect();
    values.join(",").to_lowercase().split_whitespace().collect()
}

/// Returns a string in the encoding that its type says. To print a name, Java takes all of them for UTF-8.
pub(super) fn decoded(value: &Any) -> Option<String> {
    match value.tag() {
        Tag::BmpString => {
            let (units, _) = value.data.as_chunks();
            let units: Vec<u16> = units.iter().copied().map(u16::from_be_bytes).collect();
            Some(String::from_utf16_lossy(&units))
        }
        Tag::T61String => Some(value.data.iter().copied().map(char::from).collect()),
        _ => text(value),
    }
}

pub(super) fn print(name: &X509Name) -> String {
    let mut names: Vec<String> = name.iter_rdn().map(relative).collect();
    names.reverse();
    names.join(",")
}

fn relative(name: &RelativeDistinguishedName) -> String {
    let attributes: Vec<String> = name.iter().map(attribute).collect();
    attributes.join("+")
}

fn attribute(attribute: &AttributeTypeAndValue) -> String {
    let id = attribute.attr_type().to_id_string();
    let value = attribute.attr_value();
    let keyword = KEYWORDS.iter().find(|(known, _)| *known == id);
    match (keyword, text(value)) {
        (Some((_, keyword)), Some(text)) => format!("{keyword}={}", escape(&text)),
        (keyword, _) => {
            let name = keyword.map_or(id.as_str(), |(_, keyword)| keyword);
            let value = value.to_der_vec().unwrap_or_default();
            let value: String = value.iter().map(|byte| format!("{byte:02x}")).collect();
            format!("{name}=#{value}")
        }
    }
}

fn text(value: &Any) -> Option<String> {
    let is_text = matches!(
        value.tag(),
        Tag::Utf8String
            | Tag::PrintableString
            | Tag::T61String
            | Tag::Ia5String
            | Tag::GeneralString
            | Tag::BmpString
            | Tag::UniversalString
    );
    is_text.then(|| String::from_utf8_lossy(value.data).into_owned())
}

fn escape(text: &str) -> String {
    let inner = text.trim_matches([' ', '\r']);
    let first = text.len() - text.trim_start_matches([' ', '\r']).len();
    let last = first + inner.len();
    let mut escaped = String::new();
    for (at, letter) in text.char_indices() {
        match letter {
            '\0' => escaped.push_str("\\00"),
            letter => {
                if ",=+<>#;\"\\".contains(letter) || at < first || at >= last {
                    escaped.push('\\');
                }
                escaped.push(letter);
            }
        }
    }
    escaped
}

#[cfg(test)]
mod tests {
    use x509_parser::prelude::FromDer;

    use super::*;
    use crate::{
        certificate::Certificate,
        keystore::{self, StoreType},
    };

    /// The names in DER, and what `X500Principal.getName` of Java 17 returns for them.
    const PRINTED_BY_JAVA: &[(&str, &str)] = &[
        (
            "303b310b300906035504061302444531163014060355040a130d4578616d706c652c20496e632e3114300806035504031301\
             613008060355040b130162",
            r#"CN=a+OU=b,O=Example\, Inc.,C=DE"#,
        ),
        (
            "3056310a30080603550404130173310a3008060355042a130167310d300b060355040c1304626f7373310b30090603550405\
             13023132310a300806035504031301783114301206092a864886f70d01090116056140622e63",
            r#"1.2.840.113549.1.9.1=#16056140622e63,CN=x,2.5.4.5=#13023132,2.5.4.12=#1304626f7373,2.5.4.42=#130167,2.5.4.4=#130173"#,
        ),
        (
            "3035311a3018060355040a0c11613d622b633c643e6523663b6722685c69311730150603550403130e6c65616420616e6420\
             747261696c",
            r#"CN=lead and trail,O=a\=b\+c\<d\>e\#f\;g\"h\\i"#,
        ),
        (
            "306f31123010060a0992268993f22c6401011302753131133011060a0992268993f22c6401191603636f6d310e300c060355\
             040813055374617465310d300b06035504071304546f776e310f300d06035504091306526f61642031311430120603550403\
             0c0b4ac3bc7267656e20e4b8ad",
            r#"CN=Jürgen 中,STREET=Road 1,L=Town,ST=State,DC=com,UID=u1"#,
        ),
        (
            "3033310a30080603550407120131310b3009060355040b1402616231093007060355040a0500310d300b06035504031e0400\
             410042",
            r#"CN=\00A\00B,O=#0500,OU=ab,L=#120131"#,
        ),
        (
            "302331093007060355040b130031093007060355040a1300310b300906035504030c022378",
            r#"CN=\#x,O=,OU="#,
        ),
    ];

    #[test]
    fn distinguished_names_are_printed_as_by_java() {
        for (der, expected) in PRINTED_BY_JAVA {
            let digits = der.as_bytes().chunks(2);
            let byte = |digits| u8::from_str_radix(str::from_utf8(digits).expect("ASCII"), 16);
            let der: Vec<u8> = digits.map(|it| byte(it).expect("a byte")).collect();
            let (_, name) = X509Name::from_der(&der).expect("a name");
            assert_eq!(print(&name), *expected);
        }
        assert_eq!(escape(" a b "), r"\ a b\ ");
    }

    #[test]
    fn the_common_name_is_used_only_without_alternative_names() {
        let der = |pem: &[u8]| {
            keystore::key_entry(pem, StoreType::Pem, "", None)
                .expect("a key")
                .chain
        };
        let unnamed = der(include_bytes!("../../../tests/certificates/unnamed.pem"));
        let unnamed = Certificate::parse(&unnamed[0]).expect("a certificate");
        assert_eq!(unnamed.check_host("localhost"), Ok(()));
        assert!(unnamed.check_host("elsewhere.example").is_err());
        let node = der(include_bytes!("../../../tests/certificates/node.pem"));
        let node = Certificate::parse(&node[0]).expect("a certificate");
        let refusal = node.check_host("node").expect_err("only the common name");
        let expected = "is not valid for node, only for DNS:localhost and IP:127.0.0.1";
        assert_eq!(refusal.to_string(), expected);
        assert_eq!(node.subject(), "CN=node,O=Example");
    }
}
