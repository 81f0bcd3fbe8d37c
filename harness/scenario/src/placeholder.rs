//! Expressions in the arguments of a rule: `on = "pods on $(it.name)"`. As in Kubernetes, `$$(` is a literal `$(`.

/// Replaces each placeholder by what `value` returns for its expression.
///
/// # Errors
/// That of `value`, or a placeholder does not end.
pub(crate) fn fill(
    text: &str,
    value: &mut dyn FnMut(&str) -> Result<String, String>,
) -> Result<String, String> {
    let (mut filled, mut rest) = (String::new(), text);
    while let Some((before, after)) = rest.split_once("$(") {
        filled += before;
        if before.ends_with('$') {
            filled.push('(');
            rest = after;
            continue;
        }
        let end = closing(after).ok_or("missing `)` after `$(`")?;
        filled += &value(&after[..end])?;
        rest = &after[end + 1..];
    }
    Ok(filled + rest)
}

/// Whether a text has a placeholder.
pub(crate) fn is_in(text: &str) -> bool {
    text.contains("$(")
}

/// Replaces each expression by one word of its letters and digits, so that a patch parses as YAML.
pub(crate) fn to_words(text: &str) -> Result<String, String> {
    fill(text, &mut |it: &str| Ok(it.replace(|c: char| !c.is_alphanumeric() && c != '-', "_")))
}

/// Returns the position of the first `)` that closes nothing and is in no string.
fn closing(text: &str) -> Option<usize> {
    let (mut depth, mut quote, mut is_escaped) = (0_usize, None, false);
    for (at, c) in text.char_indices() {
        match (quote, c) {
            (Some(_), _) if std::mem::take(&mut is_escaped) => {}
            (Some(_), '\\') => is_escaped = true,
            (Some(open), _) => quote = (c != open).then_some(open),
            (None, '\'' | '"') => quote = Some(c),
            (None, '(') => depth += 1,
            (None, ')') if depth == 0 => return Some(at),
            (None, ')') => depth -= 1,
            (None, _) => {}
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn placeholder_ends_at_its_own_bracket() {
        let mark = |text| fill(text, &mut |expression| Ok(format!("<{expression}>")));
        assert_eq!(mark("a $(f(')')) $$(b) $(c)").as_deref(), Ok("a <f(')')> $(b) <c>"));
        assert_eq!(mark("$(f()"), Err("missing `)` after `$(`".to_owned()));
    }
}
