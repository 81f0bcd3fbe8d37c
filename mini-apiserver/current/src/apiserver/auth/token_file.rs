//! Static bearer tokens (`--token-auth-file`).

use std::collections::BTreeMap;
use std::str::FromStr;
use std::sync::Arc;

use sha2::{Digest, Sha256};

use crate::rbac::User;

/// Users by their token. The text is CSV: `token,user,uid,"group,group"`.
#[derive(Clone, Debug, Default)]
pub struct TokenFile(Arc<BTreeMap<[u8; 32], User>>);

impl TokenFile {
    /// Returns the owner of a token. The keys are hashes, so the time of a search shows nothing of them.
    pub(super) fn get(&self, token: &str) -> Option<&User> {
        self.0.get(&<[u8; 32]>::from(Sha256::digest(token)))
    }
}

impl FromStr for TokenFile {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut users = BTreeMap::new();
        for (line, number) in text.lines().flat_map(|line| line.split('\r')).zip(1..) {
            let fields = split(line).map_err(|why| format!("line {number}: {why}"))?;
            if fields.iter().all(String::is_empty) {
                continue;
            }
            let [token, name, uid, more @ ..] = &fields[..] else {
                return Err(format!(
                    "line {number}: must have at least 3 columns (token, user name, user uid) \
                     separated by commas, found {}",
                    fields.len()
                ));
            };
            if token.is_empty() || name.is_empty() {
                return Err(format!("line {number}: the token or the user name is empty"));
            }
            let groups = more.first().into_iter().flat_map(|groups| groups.split(','));
            let groups: Vec<&str> = groups.map(str::trim).filter(|it| !it.is_empty()).collect();
            let user = User { uid: uid.clone(), ..User::new(name, &groups) };
            users.insert(Sha256::digest(token).into(), user.with_common_group());
        }
        Ok(TokenFile(Arc::new(users)))
    }
}

/// Returns the fields of a line without the spaces around them.
fn split(line: &str) -> Result<Vec<String>, String> {
    let mut reader = csv::ReaderBuilder::new().has_headers(false).from_reader(line.as_bytes());
    let mut record = csv::StringRecord::new();
    reader.read_record(&mut record).map_err(|error| error.to_string())?;
    // `csv` accepts both mistakes, and the user would get the wrong groups. kube-apiserver refuses them.
    if line.matches('"').count() % 2 == 1 {
        return Err("a quote is not closed".to_owned());
    }
    if record.iter().any(|field| !field.starts_with('"') && field.trim_start().starts_with('"')) {
        return Err("remove the space before the opening quote".to_owned());
    }
    Ok(record.iter().map(|field| field.trim().to_owned()).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_as_editors_save_it_gives_the_same_users() {
        let file: TokenFile =
            "\u{feff}a, ann ,1,\"dev, ops\"\r,,\r\n\"b\",\"b\"\"o\",\r\n".parse().unwrap();
        let ann = file.get("a").expect("a user");
        assert_eq!(ann.groups, ["dev", "ops", "system:authenticated"]);
        assert_eq!((&*ann.name, &*file.get("b").expect("a user").name), ("ann", "b\"o"));
        assert!(file.get("").is_none());
    }

    #[test]
    fn damaged_line_is_refused_with_its_number() {
        for (text, expected) in [
            ("a,b,c\nd;e;f", "line 2: must have at least 3 columns"),
            ("a,b,c,\"d", "line 1: a quote is not closed"),
            ("a,b,c,\"d\ne,f,g,h\"", "line 1: a quote is not closed"),
            ("a, b, c, \"d,e\"", "line 1: remove the space before the opening quote"),
            ("\n,b,c", "line 2: the token or the user name is empty"),
        ] {
            assert!(text.parse::<TokenFile>().unwrap_err().starts_with(expected), "{text}");
        }
    }
}
