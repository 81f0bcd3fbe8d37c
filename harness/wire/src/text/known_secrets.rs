//! Hides a secret wherever it appears, once it has been seen beside its name.

use std::collections::BTreeMap;

use percent_encoding::percent_decode_str;
use serde::{Deserialize, Serialize};

use super::secret_names::{holds_secret, is_common_word};
use super::secrets::{Found, HIDDEN, find, hide, is_redis_client, secret_part};

/// A shorter value also occurs by chance.
const VALUE_MIN: usize = 6;
/// A value up to this length is a plain word or number if it has only one kind of characters, as `postgres` has.
const PLAIN_MAX: usize = 10;
/// What follows a secret's name in a text can be prose. It counts if it has a digit, or this length.
const TOKEN_MIN: usize = 20;
/// A line can be cut inside a secret. Its start counts before an ellipsis from the first of these lengths, and before
/// a line break from the second.
const PART_MIN: [usize; 2] = [4, 10];
const ELLIPSIS: &str = "…";

/// The secrets that are known by their values.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Secrets {
    /// Each text that has a secret at its end, with the length of the name in front of that.
    phrases: BTreeMap<String, usize>,
}

impl std::fmt::Debug for Secrets {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(HIDDEN)
    }
}

impl Secrets {
    /// Learns a variable with the name of a secret, or else the secrets in its value, such as a URL's password.
    pub fn learn_variable(&mut self, name: &str, value: &str) {
        if holds_secret(name.as_bytes()) || is_common_word(name.as_bytes()) {
            self.learn(&format!("{name}="), value);
        }
        self.learn_text(value);
    }

    /// Learns the secrets in the words of a command.
    pub fn learn_command(&mut self, words: &[String]) {
        for [option, value] in words.array_windows() {
            if let Some(start) = secret_of(words, option, value) {
                self.learn(&format!("{option} {}", &value[..start]), &value[start..]);
            }
        }
        words.iter().for_each(|word| self.learn_text(word));
    }

    /// Learns the secrets that stand beside their names in a text, such as a program's output or the head of a request.
    pub fn learn_text(&mut self, text: &str) {
        for Found { label, value } in
            find(text.as_bytes()).into_iter().filter(|it| !it.value.is_empty())
        {
            let (name, value) = (&text[label..value.start], &text[value]);
            self.phrases.insert(format!("{name}{value}"), name.len());
            let is_token = |it: &&str| it.len() >= TOKEN_MIN || it.contains(char::is_numeric);
            tokens(name, value).into_iter().filter(is_token).for_each(|it| self.learn_value(it));
        }
    }

    fn learn(&mut self, name: &str, value: &str) {
        if !value.is_empty() {
            self.phrases.insert(format!("{name}{value}"), name.len());
        }
        // A log has each line of a private key on its own.
        value.lines().for_each(|line| self.learn_value(line.trim()));
    }

    fn learn_value(&mut self, value: &str) {
        let kinds = [u8::is_ascii_lowercase, u8::is_ascii_uppercase, u8::is_ascii_digit];
        let is_plain =
            value.len() <= PLAIN_MAX && kinds.iter().any(|kind| value.as_bytes().iter().all(kind));
        if value.len() >= VALUE_MIN && !is_plain {
            // A program also prints it within a string of JSON, or decodes it from a URL.
            let escaped = value.replace('\\', r"\\");
            let decoded = percent_decode_str(value).decode_utf8_lossy().into_owned();
            let forms = [value.to_owned(), escaped.replace('"', "\\\""), escaped, decoded];
            self.phrases
                .extend(forms.into_iter().filter(|it| it.len() >= VALUE_MIN).map(|it| (it, 0)));
        }
    }

    /// Replaces each known secret by `***`.
    pub fn mask(&self, text: &str) -> String {
        let mut is_hidden = vec![false; text.len()];
        let ellipses = Vec::from_iter(text.match_indices(ELLIPSIS).map(|it| it.0 + ELLIPSIS.len()));
        for (phrase, &name) in &self.phrases {
            let start = &phrase[..phrase.ceil_char_boundary(name + PART_MIN[0])];
            for (at, _) in text.match_indices(start) {
                let same =
                    phrase.bytes().zip(text[at..].bytes()).take_while(|(a, b)| a == b).count();
                let rest = &text.as_bytes()[at + same..];
                let ends_line = matches!(rest, [] | [b'\n', ..]) && same >= name + PART_MIN[1];
                if same == phrase.len() || rest.starts_with(ELLIPSIS.as_bytes()) || ends_line {
                    is_hidden[at + name..at + same].fill(true);
                }
            }
            // A long request loses its middle.
            let secret = &phrase.as_bytes()[name..];
            for &at in &ellipses {
                let mut ends =
                    (0..secret.len().saturating_sub(PART_MIN[0])).map(|it| &secret[it..]);
                let end = ends.find(|end| text.as_bytes()[at..].starts_with(end));
                is_hidden[at..at + end.map_or(0, <[u8]>::len)].fill(true);
            }
        }
        let mut shown = String::new();
        for (at, letter) in text.char_indices() {
            match (is_hidden[at], is_hidden[..at].last()) {
                (false, _) => shown.push(letter),
                (true, Some(true)) => {}
                (true, _) => shown += HIDDEN,
            }
        }
        shown
    }

    /// Hides the known secrets in the words of a command, and those that stand beside their names.
    pub fn mask_command(&self, words: &[String]) -> Vec<String> {
        let options = [""].into_iter().chain(words.iter().map(String::as_str));
        let mask = |(option, word): (&str, &String)| match secret_of(words, option, word) {
            Some(start) => self.mask(&word[..start]) + HIDDEN,
            None => hide(&self.mask(word)),
        };
        options.zip(words).map(mask).collect()
    }
}

/// Returns where the secret starts in the value of an option of this command.
fn secret_of(command: &[String], option: &str, value: &str) -> Option<usize> {
    let is_for_redis = command.iter().any(|word| is_redis_client(word.as_bytes()));
    secret_part(option.as_bytes(), value.as_bytes(), is_for_redis)
}

/// Returns the parts of a value that can appear without the rest.
fn tokens<'a>(name: &str, value: &'a str) -> Vec<&'a str> {
    let name = name.to_ascii_lowercase();
    let first_word = |text: &'a str| text.split([' ', '"', '\'', ',']).next().unwrap_or_default();
    if name.contains("cookie") {
        // The other parts of `Set-Cookie` are attributes.
        let cookies = value.split(';').take(if name.contains("set-") { 1 } else { usize::MAX });
        let cookies = cookies
            .filter_map(|it| it.trim().split_once('='))
            .map(|it| (it.0.as_bytes(), first_word(it.1)));
        let is_secret = |(name, value): &(&[u8], &str)| {
            holds_secret(name) || is_common_word(name) || value.len() >= TOKEN_MIN
        };
        cookies.filter(is_secret).map(|(_, value)| value).collect()
    } else if name.contains("authorization") {
        vec![first_word(value.split_once(' ').map_or(value, |(_scheme, rest)| rest))]
    } else {
        vec![value.trim_end_matches(['"', '\'', '.', ']'])]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(line: &str) -> Vec<String> {
        line.split('|').map(str::to_owned).collect()
    }

    #[test]
    fn value_is_hidden_wherever_it_appears() {
        let mut secrets = Secrets::default();
        secrets.learn_variable("API_KEY", "sk_live_51abc");
        secrets.learn_variable("DB", "postgres://ann:hunter1@db/shop");
        secrets.learn_variable("TLS_KEY", "MIIEvQIBADAN\r\nBgkqhkiG9w0B");
        secrets.learn_command(&words("cli|--password|two words|-u|ann:hunter2"));
        secrets.learn_text("GET /?sig=hunter3 HTTP/1.1\r\nAuthorization: Bearer hunter4\r\n");
        secrets
            .learn_text("Cookie: sid=hunter5; theme=blue-2; jwt=hunter6\r\nSet-Cookie: a.sid=hunter7; Path=/api/v1\r\n");
        let text = "<sk_live_51abc> BgkqhkiG9w0B, two words; hunter1 hunter2 hunter3 hunter4 hunter5 hunter6 hunter7";
        assert_eq!(secrets.mask(text), "<***> ***, ***; *** *** *** *** *** *** ***");
        assert_eq!(
            secrets.mask("ann is Bearer of /api/v1 é blue-2"),
            "ann is Bearer of /api/v1 é blue-2"
        );
    }

    #[test]
    fn escaped_and_decoded_forms_are_hidden_too() {
        let mut secrets = Secrets::default();
        secrets.learn_variable("DB", "postgres://u:hunter%401@db");
        secrets.learn_variable("TOKEN", r#"hun"ter\2"#);
        assert_eq!(secrets.mask(r#"hunter@1 hun\"ter\\2 hun"ter\\2"#), "*** *** ***");
    }

    #[test]
    fn plain_word_is_hidden_only_beside_its_name() {
        let mut secrets = Secrets::default();
        secrets.learn_variable("PGPASSWORD", "postgres");
        secrets.learn_variable("DB_PASS", "x1");
        secrets.learn_variable("TOKEN", "");
        secrets.learn_text("FAIL: test_token: AssertionError at redis://:example@cache");
        assert_eq!(
            secrets
                .mask("postgres x1 PGPASSWORD=postgres DB_PASS=x1 TOKEN= AssertionError example"),
            "postgres x1 PGPASSWORD=*** DB_PASS=*** TOKEN= AssertionError example"
        );
        assert_eq!(secrets.mask("redis://:example@cache"), "redis://:***@cache");
    }

    #[test]
    fn cut_line_shows_no_part_of_a_secret() {
        let mut secrets = Secrets::default();
        secrets.learn_variable("TOKEN", "abcd0123456789wxyz");
        for (text, expected) in [
            ("got abcd01…", "got ***…"),
            ("got abcd0123456\nnext", "got ***\nnext"),
            ("GET /abcd0…89wxyz/send", "GET /***…***/send"),
            ("abcd\nabcd01 …z", "abcd\nabcd01 …z"),
        ] {
            assert_eq!(secrets.mask(text), expected);
        }
    }

    #[test]
    fn command_keeps_its_words() {
        let line = "run|--password|a b|-u|ann:pw|-H|Cookie: s=1|--env|DB_PASS=x|-u|api.py";
        assert_eq!(
            Secrets::default().mask_command(&words(line)).join("|"),
            "run|--password|***|-u|ann:***|-H|Cookie: ***|--env|DB_PASS=***|-u|api.py"
        );
        assert_eq!(Secrets::default().mask_command(&words("redis-cli|-a|pw"))[2], "***");
    }
}
