//! Translates an expression from Go's syntax to that of the crate `regex`, where `\d` also matches
//! digits outside of ASCII, and some characters are operators that Go takes literally.

/// The largest count of a repetition in Go, also as the product of nested ones.
const COUNT_MAX: u64 = 1000;

/// Returns the translation, and the error of Go if only the crate accepts the expression.
pub fn translate(text: &str) -> (String, Option<String>) {
    let mut it = Translator { rest: text, out: String::new(), fault: None };
    // The largest product of counts in each open group, and that of the last operand.
    let (mut groups, mut operand) = (vec![1], 1);
    let mut last_repetition = "";
    while let Some(c) = it.rest.chars().next() {
        if let Some((operator, count)) = repetition(it.rest) {
            operand = u64::saturating_mul(operand, count.max(1));
            if !last_repetition.is_empty() {
                it.refuse(
                    "invalid nested repetition operator",
                    &[last_repetition, operator].concat(),
                );
            } else if operand > COUNT_MAX {
                it.refuse("invalid repeat count", operator);
            }
            it.copy(operator.len());
            last_repetition = operator;
        } else {
            (last_repetition, operand) = ("", 1);
            match c {
                '\\' => it.escape(),
                '[' => it.class(),
                '{' => it.literal(),
                '(' => {
                    groups.push(1);
                    it.group();
                }
                ')' => {
                    operand = groups.pop().unwrap_or(1);
                    it.copy(1);
                }
                c => it.copy(c.len_utf8()),
            }
        }
        groups.last_mut().into_iter().for_each(|most| *most = operand.max(*most));
    }
    (it.out, it.fault)
}

/// Returns the operator of repetition at the start of a text, and its largest count.
fn repetition(text: &str) -> Option<(&str, u64)> {
    let (length, count) = match text.strip_prefix('{') {
        Some(rest) => {
            let end = rest.find(|c: char| !c.is_ascii_digit() && c != ',')?;
            let (min, max) = rest[..end].split_once(',').unwrap_or((&rest[..end], ""));
            if min.is_empty() || max.contains(',') || !rest[end..].starts_with('}') {
                return None;
            }
            (end + 2, if max.is_empty() { min } else { max }.parse().unwrap_or(u64::MAX))
        }
        None => text.starts_with(['*', '+', '?']).then_some((1, 1))?,
    };
    Some((&text[..length + usize::from(text[length..].starts_with('?'))], count))
}

struct Translator<'a> {
    rest: &'a str,
    out: String,
    fault: Option<String>,
}

impl Translator<'_> {
    fn refuse(&mut self, why: &str, part: &str) {
        self.fault.get_or_insert_with(|| format!("error parsing regexp: {why}: `{part}`"));
    }

    fn copy(&mut self, bytes: usize) {
        let (taken, rest) = self.rest.split_at(bytes);
        self.out.push_str(taken);
        self.rest = rest;
    }

    fn skip(&mut self, start: &str) -> bool {
        self.rest.strip_prefix(start).map(|rest| self.rest = rest).is_some()
    }

    fn next(&mut self) -> Option<char> {
        let c = self.rest.chars().next()?;
        self.rest = &self.rest[c.len_utf8()..];
        Some(c)
    }

    /// Writes the next character so that it has no other meaning.
    fn literal(&mut self) {
        if let Some(c) = self.next() {
            self.out.push_str(&regex::escape(c.encode_utf8(&mut [0; 4])));
        }
    }

    fn group(&mut self) {
        let Some(rest) = self.rest.strip_prefix("(?") else { return self.copy(1) };
        let flags = rest.split([':', ')', '<']).next().unwrap_or_default();
        if flags != "P" && flags.contains(|c| !"imsU-".contains(c)) {
            self.refuse("invalid or unsupported Perl syntax", &format!("(?{flags}"));
        }
        self.copy(2);
    }

    fn escape(&mut self) {
        if self.skip("\\Q") {
            while !self.rest.is_empty() && !self.skip("\\E") {
                self.literal();
            }
        } else if self.skip("\\b") {
            self.out.push_str("(?-u:\\b)");
        } else if self.skip("\\B") {
            self.out.push_str("(?-u:\\B)");
        } else if !self.named_class() {
            self.character();
        }
    }

    /// A hyphen makes a range only between two single characters.
    fn class(&mut self) {
        self.copy(1 + usize::from(self.rest.starts_with("[^")));
        let mut is_first = true;
        while !self.rest.is_empty() && (is_first || !self.rest.starts_with(']')) {
            is_first = false;
            let name = self.rest.strip_prefix("[:").and_then(|rest| {
                let end = rest.find(|c: char| !c.is_ascii_alphabetic() && c != '^')?;
                rest[end..].starts_with(":]").then_some(end)
            });
            if let Some(name) = name {
                self.copy(name + 4);
            } else if !self.named_class() {
                self.character();
                if self.rest.starts_with('-') && !self.rest.starts_with("-]") {
                    self.copy(1);
                    self.character();
                }
            }
        }
        self.copy(usize::from(!self.rest.is_empty()));
    }

    /// Translates a class such as `\d` or `\p{L}`, if one follows.
    fn named_class(&mut self) -> bool {
        let Some(c) = self.rest.strip_prefix('\\').and_then(|rest| rest.chars().next()) else {
            return false;
        };
        let not = if c.is_ascii_uppercase() { "^" } else { "" };
        let members = match c.to_ascii_lowercase() {
            'd' => "0-9",
            'w' => "0-9A-Za-z_",
            's' => "\\t\\n\\f\\r ",
            'p' => "",
            _ => return false,
        };
        self.rest = &self.rest[2..];
        if !members.is_empty() {
            self.out.push_str(&format!("[{not}{members}]"));
        } else if self.skip("{") {
            let is_negated = self.skip("^") == (c == 'p');
            self.out.push_str(if is_negated { "\\P{" } else { "\\p{" });
            self.copy(self.rest.find('}').map_or(self.rest.len(), |end| end + 1));
        } else {
            self.out.extend(['\\', c]);
            self.literal();
        }
        true
    }

    /// Translates one character, which can be escaped.
    fn character(&mut self) {
        if !self.skip("\\") {
            return self.literal();
        }
        let digits = self.rest.bytes().take(3).take_while(|it| (b'0'..=b'7').contains(it)).count();
        // A single other digit would refer to a group.
        if digits > 1 || self.rest.starts_with('0') {
            let code = u32::from_str_radix(&self.rest[..digits], 8).unwrap_or_default();
            self.rest = &self.rest[digits..];
            return self.out.push_str(&format!("\\x{{{code:x}}}"));
        }
        if self.rest.starts_with(|c: char| c.is_ascii() && !c.is_ascii_alphanumeric()) {
            return self.literal();
        }
        self.out.push('\\');
        let Some(c) = self.next() else { return };
        self.out.push(c);
        let digits = match c {
            'x' => 2,
            'u' => 4,
            'U' => 8,
            _ => return,
        };
        if c != 'x' {
            self.refuse("invalid escape sequence", &format!("\\{c}"));
        }
        self.copy(match self.rest.starts_with('{') {
            true => self.rest.find('}').map_or(self.rest.len(), |end| end + 1),
            false => self.rest.bytes().take(digits).take_while(u8::is_ascii_hexdigit).count(),
        });
    }
}
