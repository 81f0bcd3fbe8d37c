//! Users' text stays text: a real parser finds the same markup, whatever the text is.

use std::sync::LazyLock;

use harness_scenario::escape;
use harness_scenario::outcome::Violation;
use proptest::prelude::*;
use pulldown_cmark::{Event as Markdown, Options};

use super::*;
use crate::terminal;

/// Pieces with a meaning in Markdown, HTML, XML or a terminal.
const PIECES: &[&str] = &[
    "<b>",
    "</script>",
    "</title>",
    "<!--",
    "]]>",
    "<img src=x>",
    "&amp;",
    "&",
    "\"",
    "'",
    "`",
    "```",
    "*",
    "_",
    "~~",
    "#",
    "|",
    "\\",
    "$",
    "[a](b)",
    "![a]",
    "[^1]",
    "{#a}",
    "-",
    "+",
    "=",
    "1.",
    "2)",
    ">",
    " ",
    "    ",
    "\n",
    "\r",
    "\t",
    "\0",
    "\x07",
    "\x1b[31m",
    "\x1b]0;a\x07",
    "\u{9b}",
    "\u{202e}",
    "\u{ffff}",
    "é",
    "a",
];

fn text() -> impl Strategy<Value = String> {
    let pieces = prop::collection::vec(prop::sample::select(PIECES), 1..8);
    let is_visible = |text: &String| !text.trim().is_empty();
    pieces.prop_map(|pieces| pieces.concat()).prop_filter("an empty text is left out", is_visible)
}

/// Renders the sample run with `text` wherever a file or a command line can have free text.
fn render<T>(text: &str, writer: impl FnOnce(&Report) -> T) -> T {
    let request = fixtures::request();
    let (mut scenario, mut outcome) = ((*request.scenario).clone(), fixtures::outcome(&request));
    let mut texts = vec![&mut scenario.title, &mut scenario.summary, &mut scenario.found_by];
    texts.push(&mut outcome.scenario);
    texts.extend(scenario.acts.iter_mut().map(|act| &mut act.doc));
    texts.extend(scenario.workload.journeys.iter_mut().map(|journey| &mut journey.doc));
    texts.extend(scenario.phases.iter_mut().map(|phase| &mut phase.source));
    texts.extend(scenario.causes.iter_mut().flat_map(|cause| [&mut cause.title, &mut cause.text]));
    texts.extend(scenario.rare_event.iter_mut().map(|event| &mut event.doc));
    texts.extend(scenario.references.iter_mut().flat_map(|one| [&mut one.text, &mut one.source]));
    texts.extend(outcome.timeline.iter_mut().flat_map(|entry| &mut entry.because));
    texts.into_iter().for_each(|place| text.clone_into(place));
    outcome.violations = vec![Violation { text: text.to_owned(), ..Violation::default() }];
    super::summary::add_machine(&mut outcome);
    let (scenario, outcome, analyses) = (&scenario, &outcome, &Analyses::default());
    writer(&Report { scenario, outcome, events: &[], analyses, build: "" })
}

/// Returns two maps. The second has the title of the report as its act and its build.
fn maps(report: &Report) -> Vec<RecoveryMap> {
    let mut lines =
        harness_explore::fixtures::sweep::lines(&[("workers=3", "o"), ("workers=4", "#")]);
    let mut maps = RecoveryMap::all(report.scenario, &lines, &[]).expect("a map");
    for line in &mut lines {
        line.key.until = Some(report.scenario.title.clone());
        line.key.build.clone_from(&report.scenario.title);
    }
    maps.extend(RecoveryMap::all(report.scenario, &lines, &[]).expect("a map"));
    maps
}

/// Returns the markup of a post-mortem and its first text, which is the title.
fn markdown(report: &Report) -> (Vec<String>, String) {
    let page = report.markdown(&maps(report));
    let of_github = Options::ENABLE_TABLES
        | Options::ENABLE_STRIKETHROUGH
        | Options::ENABLE_FOOTNOTES
        | Options::ENABLE_TASKLISTS
        | Options::ENABLE_MATH;
    let (mut markup, mut title) = (Vec::new(), String::new());
    for event in pulldown_cmark::Parser::new_ext(&page, of_github) {
        match event {
            Markdown::Text(text) if markup.len() == 1 => title += &text,
            Markdown::Text(_) => {}
            other => markup.push(format!("{other:?}")),
        }
    }
    (markup, title)
}

/// Returns the tags of a report with the names of their attributes, and the text of `h1`.
fn html(report: &Report) -> (Vec<String>, String) {
    let page = report.html(None, &maps(report));
    let mut emitter = html5gum::DefaultEmitter::default();
    emitter.naively_switch_states(true);
    let (mut markup, mut title) = (Vec::<String>::new(), String::new());
    for Ok(token) in html5gum::Tokenizer::new_with_emitter(page.as_str(), emitter) {
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        match token {
            html5gum::Token::StartTag(tag) => {
                markup.push(text(&tag.name));
                markup.extend(tag.attributes.keys().map(|name| text(name)));
            }
            html5gum::Token::EndTag(tag) => markup.push(format!("/{}", text(&tag.name))),
            html5gum::Token::String(part) if markup.last().is_some_and(|tag| tag == "h1") => {
                title += &text(&part);
            }
            html5gum::Token::String(_) | html5gum::Token::Doctype(_) => {}
            // The mark is the only comment, and precedes all tags.
            html5gum::Token::Comment(_) if markup.is_empty() => {}
            other => panic!("{other:?}"),
        }
    }
    (markup, title)
}

/// Returns the elements of a picture and its title.
fn xml(report: &Report) -> (Vec<String>, String) {
    let picture = report.picture().expect("the run has a machine");
    let document = roxmltree::Document::parse(&picture).expect("well-formed XML");
    let elements = document.descendants().filter(roxmltree::Node::is_element);
    let title =
        elements.clone().find_map(|node| node.text().filter(|_| node.has_tag_name("title")));
    let names = elements.map(|node| node.tag_name().name().to_owned());
    (names.collect(), title.expect("a title").to_owned())
}

/// The commands that a terminal finds in a page, besides line feeds.
#[derive(Debug, Default, PartialEq)]
struct Commands(Vec<String>);

impl anstyle_parse::Perform for Commands {
    fn print(&mut self, c: char) {
        assert!(!c.is_control() && c != '\u{202e}', "{c:?}");
    }

    fn execute(&mut self, byte: u8) {
        assert_eq!(byte, b'\n');
    }

    fn osc_dispatch(&mut self, parameters: &[&[u8]], _: bool) {
        panic!("{parameters:?}");
    }

    fn csi_dispatch(&mut self, parameters: &anstyle_parse::Params, _: &[u8], _: bool, action: u8) {
        self.0.push(format!("{parameters:?} {action}"));
    }
}

fn commands(report: &Report) -> Commands {
    let mut table = terminal::Table::new(&["name", "text"]);
    table.row([report.scenario.title.clone(), report.scenario.summary.clone()]);
    let page = terminal::render_run(report.scenario, report.outcome)
        + &terminal::run_screen(report.scenario, report.outcome)
        + &table.text();
    let (mut parser, mut commands) = (<anstyle_parse::Parser>::default(), Commands::default());
    page.bytes().for_each(|byte| parser.advance(&mut commands, byte));
    commands
}

/// Returns a text as HTML and XML show it.
fn shown(text: &str) -> String {
    text.chars().map(|c| if "\n\t".contains(c) { c } else { escape::visible(c) }).collect()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    #[ignore = "slow"]
    fn markdown_shows_any_text_as_text(text in text()) {
        let (markup, title) = render(&text, markdown);
        let line = escape::terminal(&text);
        prop_assert_eq!(title, line.trim());
        static PLAIN: LazyLock<Vec<String>> = LazyLock::new(|| render("plain", markdown).0);
        prop_assert_eq!(&markup, &*PLAIN);
    }

    #[test]
    #[ignore = "slow"]
    fn html_shows_any_text_as_text(text in text()) {
        let (markup, title) = render(&text, html);
        prop_assert_eq!(title, shown(&text));
        static PLAIN: LazyLock<Vec<String>> = LazyLock::new(|| render("plain", html).0);
        prop_assert_eq!(&markup, &*PLAIN);
    }

    #[test]
    #[ignore = "slow"]
    fn picture_is_well_formed_xml_with_any_text(text in text()) {
        let (markup, title) = render(&text, xml);
        prop_assert!(title.starts_with(&shown(&text)), "{title}");
        prop_assert_eq!(markup, render("plain", xml).0);
    }

    #[test]
    #[ignore = "slow"]
    fn terminal_executes_no_part_of_any_text(text in text()) {
        prop_assert_eq!(render(&text, commands), render("plain", commands));
    }
}
