//! Empties the YAML comments that contain `{…}` or `$(…)`, so that nothing in them is expanded.
//!
//! Whether a `#` starts a comment depends on quotes, block scalars and indentation, so the YAML
//! parser decides: each `#` gets a numbered marker, and those in comments are missing from the result.

use std::collections::BTreeSet;

use apimachinery::manifest;

const MARKER: &str = "AnatomyHashSign";

/// Returns `template` without the text of such comments. Line numbers stay the same.
///
/// `expand` turns a template into YAML. If that is invalid, the template is returned unchanged for
/// a later check to report.
pub(super) fn strip(template: &str, expand: impl Fn(&str) -> String) -> String {
    let (mut marked, mut copied) = (String::new(), 0);
    // The range from behind each `#` to the end of its line.
    let (mut candidates, mut start) = (Vec::new(), 0);
    for line in template.split('\n') {
        let last_placeholder = line.rfind('{').max(line.rfind("$(")).unwrap_or(0);
        for (column, _) in line[..last_placeholder].match_indices('#') {
            let behind = start + column + 1;
            marked += &format!("{}{MARKER}{}x", &template[copied..behind], candidates.len());
            copied = behind;
            candidates.push(behind..start + line.len());
        }
        start += line.len() + 1;
    }
    if candidates.is_empty() || !template.contains("$(") && expand(template) == template {
        return template.to_owned();
    }
    let Ok(documents) = manifest::documents(&expand(&(marked + &template[copied..]))) else {
        return template.to_owned();
    };
    let data: String = documents.iter().map(|(_, document)| document.to_string()).collect();
    let in_data: BTreeSet<usize> = data
        .split(MARKER)
        .skip(1)
        .filter_map(|rest| rest.split_once('x')?.0.parse().ok())
        .collect();
    let (mut stripped, mut copied) = (String::new(), 0);
    for (number, comment) in candidates.into_iter().enumerate() {
        if comment.start > copied && !in_data.contains(&number) {
            stripped += &template[copied..comment.start];
            copied = comment.end;
        }
    }
    stripped += &template[copied..];
    // The value of a duplicate key is missing from the result too, but is not a comment.
    let parse = |text: &str| manifest::documents(&expand(text)).ok();
    if parse(&stripped) == parse(template) { stripped } else { template.to_owned() }
}

#[test]
fn comments_are_emptied_and_scalars_stay() {
    let strip = |text: &str| strip(text, |text| text.replace("{n}", "1"));
    for yaml in [
        "a: {n}Mi",
        "a: b#{n}",
        "a: it's",
        "a: 'é # {n}'",
        "a: \"b\\\"\n  # {n}\"",
        "a: |\n  # {n}\n  b # {n}\nc: d",
        "a: b\n---",
    ] {
        assert_eq!(
            strip(&format!("# it's {{n}}\n{yaml} # $(a) # {{n}}\n")),
            format!("#\n{yaml} #\n")
        );
    }
    for yaml in ["a: '# {n}'\na: b", "a: [ # {n}"] {
        assert_eq!(strip(yaml), yaml);
    }
}
