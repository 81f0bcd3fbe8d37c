//! Turns a page into a Rust function with the same line numbers, so that a compiler error points into the page.
//!
//! Each Rust block is a scope inside the previous one, and can use or redefine its items. Fragments are completed:
//!
//! * `sim` is the function in a block that calls it, and otherwise a variable of type `Sim`.
//! * A block that starts with `.` continues an operator test.
//! * A body that has only a comment stands for omitted code.

use pulldown_cmark::{CodeBlockKind, Event, Parser, Tag, TagEnd};

/// A code block of a page.
struct Block {
    /// The first word after the fence, in lower case.
    language: String,
    /// The index of the line with its opening fence.
    fence: usize,
    code: String,
}

impl Block {
    fn is_rust(&self) -> bool {
        ["rust", "rs"].contains(&self.language.as_str())
    }

    /// Returns the lines without those that are comments.
    fn statements(&self) -> impl Iterator<Item = &str> {
        self.code.lines().map(str::trim).filter(|line| !line.starts_with("//"))
    }

    fn uses_our_crates(&self) -> bool {
        let names = ["anatomy::", "anatomy_cluster::", "mini_apiserver::", "sim()", "sim."];
        self.statements().any(|line| {
            line.ends_with([';', '{', ')']) && names.iter().any(|name| line.contains(name))
        })
    }
}

fn blocks(page: &str) -> Vec<Block> {
    let mut blocks = Vec::new();
    let mut open = None;
    for (event, range) in Parser::new(page).into_offset_iter() {
        match (event, &mut open) {
            (Event::Start(Tag::CodeBlock(kind)), _) => {
                let info = match &kind {
                    CodeBlockKind::Fenced(info) => info,
                    CodeBlockKind::Indented => "",
                };
                let language = info.split([',', ' ']).next().unwrap_or_default().to_lowercase();
                let fence = page[..range.start].matches('\n').count();
                open = Some(Block { language, fence, code: String::new() });
            }
            (Event::Text(text), Some(block)) => block.code += &text,
            (Event::End(TagEnd::CodeBlock), _) => blocks.extend(open.take()),
            _ => {}
        }
    }
    blocks
}

/// Returns the function for a page, or `None` if it has no Rust block. `context` precedes each block.
///
/// # Errors
/// A block without a language uses our crates, and so would escape the check.
pub fn translate(page: &str, context: &str) -> Result<Option<String>, String> {
    let mut blocks = blocks(page);
    if let Some(block) =
        blocks.iter().find(|block| block.language.is_empty() && block.uses_our_crates())
    {
        return Err(format!("line {}: start this block with ```rust", block.fence + 1));
    }
    blocks.retain(Block::is_rust);
    if blocks.is_empty() {
        return Ok(None);
    }
    let mut lines = vec![String::new(); page.lines().count() + 1];
    lines[0] += "async fn page() -> anatomy_cluster::Result { ";
    for block in &blocks {
        lines[block.fence] += &opening(block, context);
        let body = body(block);
        lines[block.fence + body.len() + 1] += ";";
        lines.splice(block.fence + 1..=block.fence + body.len(), body);
    }
    Ok(Some(format!("{}{} Ok(()) }}\n", lines.join("\n"), "}}".repeat(blocks.len()))))
}

/// Opens two scopes, so that the block's own imports hide the context.
fn opening(block: &Block, context: &str) -> String {
    let mut line = format!("{{ {} ", context.replace('\n', " "));
    if block.statements().any(|line| line.contains("sim()")) {
        line += "use anatomy_cluster::sim; ";
    } else {
        line += "let sim: anatomy_cluster::Sim = crate::stubs::any(); ";
    }
    line += "{ ";
    if block.statements().next().is_some_and(|line| line.starts_with('.')) {
        line += "any::<anatomy::OperatorTest>()";
    }
    line
}

fn body(block: &Block) -> Vec<String> {
    let lines = Vec::from_iter(block.code.lines());
    let adapt = |(index, line): (usize, &&str)| {
        let text = line.trim_start();
        let is_whole_body = index > 0
            && lines[index - 1].ends_with('{')
            && lines.get(index + 1).is_some_and(|next| next.trim() == "}");
        if text.starts_with("//") && is_whole_body {
            "any()".to_owned()
        } else if ["//!", "#[should_panic"].iter().any(|start| text.starts_with(start)) {
            String::new()
        } else {
            // The compiler would not check the body of a nested test.
            line.replace("#[test]", "").replace("#[tokio::test", "#[tokio::main")
        }
    };
    lines.iter().enumerate().map(adapt).collect()
}

#[cfg(test)]
mod tests {
    use super::translate;

    #[test]
    fn every_form_of_a_rust_block_keeps_its_line_numbers() {
        for page in [
            "text\n\n```rust\nfirst();\n```\n",
            "text\n\n```rust,ignore\nfirst();\n```",
            "text\r\n\r\n~~~RS no_run\r\nfirst();\r\n~~~\r\n",
            "1. text\n\n   ```rust\n   first();\n   ```\n",
            "> text\n>\n> ```rust\n> first();\n> ```\n",
            "text\n\n```rust\nfirst();",
        ] {
            let function = translate(page, "a;\nb;").expect(page).expect(page);
            assert_eq!(function.lines().nth(3), Some("first();"), "{page:?}");
        }
    }

    #[test]
    fn test_becomes_a_plain_function() {
        let page = "```rust\n#[test]\n#[should_panic]\nfn example() {}\n```\n";
        let function = translate(page, "").expect("valid").expect("a block");
        assert!(function.contains("\n\n\nfn example() {}\n"), "{function}");
    }

    #[test]
    fn example_without_a_language_is_an_error() {
        for page in ["text\n\n```\nsim.kill(\"a\");\n```\n", "text\n\n    anatomy::operator(run)\n"]
        {
            assert_eq!(translate(page, ""), Err("line 3: start this block with ```rust".into()));
        }
        assert_eq!(translate("```\ncargo test\n```\n", ""), Ok(None));
    }
}
