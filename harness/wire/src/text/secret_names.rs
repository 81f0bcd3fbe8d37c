//! The names of fields, variables and options that have a secret as their value.

/// These count anywhere in a name.
const WORDS: [&str; 6] = ["authorization", "passwd", "password", "requirepass", "secret", "token"];
/// These count as the end of a name, without its separators.
const ENDINGS: [&str; 18] = [
    "accesskey",
    "accesskeyid",
    "apikey",
    "appkey",
    "authkey",
    "bearer",
    "cookie",
    "credential",
    "credentials",
    "encryptionkey",
    "jwt",
    "masterkey",
    "passphrase",
    "privatekey",
    "sessid",
    "sessionid",
    "signature",
    "signingkey",
];
/// Prose has these too, as in `PASS: TestOrder`. They count as the last of several words, as in `DB_PASS`.
const COMMON_WORDS: [&str; 6] = ["auth", "pass", "pw", "session", "sid", "sig"];
/// A variable or an option that ends in one of these only says where a secret is, or how it is used.
const OTHER_ENDINGS: [&str; 10] =
    ["dir", "file", "header", "method", "name", "path", "stdin", "ttl", "type", "url"];

/// Returns whether a text has the name of a secret field.
pub(crate) fn is_mentioned(text: &[u8]) -> bool {
    let has =
        |name: &str| text.windows(name.len()).any(|it| it.eq_ignore_ascii_case(name.as_bytes()));
    WORDS.into_iter().any(has)
}

pub(super) fn is_secret_name(name: &[u8]) -> bool {
    let mut letters = name.to_ascii_lowercase();
    letters.retain(u8::is_ascii_alphanumeric);
    let last = last_word(name);
    is_mentioned(name)
        || ENDINGS.iter().any(|ending| letters.ends_with(ending.as_bytes()))
        // A lowercase name such as `sort_key` usually belongs to a table or a map.
        || name.ends_with(b"_KEY")
        || last.len() < name.len() && (is_common_word(last) || last.eq_ignore_ascii_case(b"pwd"))
}

pub(super) fn is_common_word(word: &[u8]) -> bool {
    COMMON_WORDS.iter().any(|it| word.eq_ignore_ascii_case(it.as_bytes()))
}

/// Like [`is_secret_name`], for a variable or an option.
pub(super) fn holds_secret(name: &[u8]) -> bool {
    let last = last_word(name);
    is_secret_name(name) && !OTHER_ENDINGS.iter().any(|it| last.eq_ignore_ascii_case(it.as_bytes()))
}

fn last_word(name: &[u8]) -> &[u8] {
    name.rsplit(|byte| b"_-.".contains(byte)).next().unwrap_or_default()
}

#[test]
fn usual_names_of_credentials_are_known() {
    let secret = "STRIPE_API_KEY DB_PASS AWS_ACCESS_KEY AWS_ACCESS_KEY_ID MYSQL_PWD PGPASSWORD RAILS_KEY \
                  apiKey X-Amz-Signature JSESSIONID Set-Cookie GITHUB_TOKEN basic-auth";
    let others = "PWD OLDPWD PATH KEYBOARD BYPASS PASSES Idempotency-Key sort_key SSH_AUTH_SOCK \
                  PASSWORD_FILE TOKEN_URL";
    for (names, expected) in [(secret, true), (others, false)] {
        for name in names.split_whitespace() {
            assert_eq!(holds_secret(name.as_bytes()), expected, "{name}");
        }
    }
}
