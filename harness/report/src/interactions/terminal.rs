//! Renders the findings on one screen, and the list of candidates.

use harness_explore::interactions::{Interactions, Selection, Status, Weakness};

use super::{finding, wording};
use crate::terminal::text::{command, paint, paragraph};
use crate::terminal::{Paint, Table, counted};

/// The height of the screen. Findings that do not fit, or share another's fix, get one line.
const LINES_MAX: usize = 40;
const LABEL_WIDTH: usize = 14;

/// Renders the findings with their fixes, and what the search left out.
pub fn terminal(found: &Interactions) -> String {
    let head = head(found);
    let foot = foot(found);
    let all = &found.weaknesses;
    let mut entries = Vec::from_iter(all.iter().zip(1..).map(|(it, rank)| brief(all, it, rank)));
    let mut by_urgency = Vec::from_iter(0..all.len());
    by_urgency.retain(|n| all[*n].status == Some(Status::New) || same_as(&all[*n]).is_none());
    by_urgency.sort_by_key(|n| {
        (all[*n].status != Some(Status::New), all[*n].fix.as_ref().map(|it| it.verdict))
    });
    for (turn, n) in by_urgency.into_iter().enumerate() {
        let short = std::mem::replace(&mut entries[n], detailed(&all[n], n + 1));
        if turn > 0 && page(&head, &entries, &foot).lines().count() > LINES_MAX {
            entries[n] = short;
            break;
        }
    }
    page(&head, &entries, &foot)
}

fn page(head: &str, entries: &[String], foot: &str) -> String {
    format!("{}\n\n{foot}", format!("{head}\n{}", entries.concat()).trim_end())
}

fn head(found: &Interactions) -> String {
    let mut text = paint(Paint::HEAD, &wording::headline(found)) + "\n";
    if let Some(why) = &found.restart_hazard {
        let label = paint(Paint::BAD, &format!("{:LABEL_WIDTH$}", "hazard"));
        paragraph(&mut text, &label, LABEL_WIDTH, &wording::restart_hazard(why));
    }
    for earlier in found.earlier_only() {
        let style = if earlier.status == Status::Fixed { Paint::GOOD } else { Paint::WARN };
        let label = paint(style, &format!("{:LABEL_WIDTH$}", finding::status(earlier.status)));
        paragraph(&mut text, &label, LABEL_WIDTH, &finding::recheck(earlier));
    }
    text
}

fn title(weakness: &Weakness) -> String {
    let status = weakness.status.map(|it| format!("[{}] ", finding::status(it)));
    status.unwrap_or_default() + &weakness.case.title
}

fn same_as(weakness: &Weakness) -> Option<&String> {
    weakness.fix.as_ref()?.same_as.as_ref()
}

fn brief(all: &[Weakness], weakness: &Weakness, rank: usize) -> String {
    let mut text = String::new();
    let shared = all.iter().position(|it| Some(&it.case.title) == same_as(weakness));
    let remark = match (shared, &weakness.fix) {
        (Some(n), _) => format!("; same fix as {}", n + 1),
        (None, Some(fix)) => format!("; {}", finding::brief_fix(fix)),
        (None, None) => String::new(),
    };
    let loss = finding::loss(weakness);
    let line = format!("{}: {loss}{}{remark}", title(weakness), finding::loss_before(weakness));
    paragraph(&mut text, &format!("{rank:<2} "), 3, &line);
    text
}

fn detailed(weakness: &Weakness, rank: usize) -> String {
    let mut text = format!("{rank:<2} {}\n", paint(Paint::BAD, &title(weakness)));
    let impact = finding::Row { label: "impact", text: finding::impact(weakness) };
    for row in [impact].into_iter().chain(finding::rows(weakness)) {
        let style = if row.label == "fix" { Paint::GOOD } else { Paint::DIM };
        paragraph(&mut text, &paint(style, &format!("   {:9}", row.label)), 12, &row.text);
    }
    text + "\n"
}

fn foot(found: &Interactions) -> String {
    let mut rows = vec![("searched", coverage(found))];
    // The report has the other limits.
    let urgent = ["not reported", "inconclusive", "violations"];
    rows.extend(wording::gaps(found).into_iter().filter(|(label, _)| urgent.contains(label)));
    rows.extend(wording::combination(found).map(|text| ("all together", text)));
    if let Some(directory) = &found.all_fixes {
        rows.push(("fixes", directory.display().to_string()));
        if !directory.ends_with("all") {
            rows.push(("note", "fixes/all keeps the fixes of an earlier search".to_owned()));
        }
    }
    let mut text = String::new();
    for (label, line) in rows {
        paragraph(
            &mut text,
            &paint(Paint::DIM, &format!("{label:LABEL_WIDTH$}")),
            LABEL_WIDTH,
            &line,
        );
    }
    let urgent = found.weaknesses.iter().position(|it| it.status == Some(Status::New)).unwrap_or(0);
    if let Some(weakness) = found.weaknesses.get(urgent) {
        let mut replay = String::new();
        command(&mut replay, LABEL_WIDTH, &weakness.replay);
        text += &paint(Paint::DIM, &format!("{:LABEL_WIDTH$}", format!("replay {}", urgent + 1)));
        text += replay.trim_start();
    }
    text
}

fn coverage(found: &Interactions) -> String {
    let left = &found.not_tried;
    let candidates = found.candidates.len() + left.over_limit.len() + left.excluded.len();
    format!(
        "{} of {} alone, and {} of their {}, with seed {}",
        found.candidates.len(),
        counted(candidates, "candidate"),
        found.cells.len(),
        counted(found.cells.len() + left.pairs.len(), "pair"),
        found.seed
    )
}

/// Renders the candidates with their steps.
pub fn candidates(selection: &Selection) -> String {
    let mut table = Table::new(&["candidate", "steps"]);
    selection.candidates.iter().for_each(|it| table.row([it.name(), it.describe()]));
    let mut page = table.text();
    if !selection.over_limit.is_empty() {
        let text = format!("Beyond --targets: {}", wording::list(selection.over_limit.clone()));
        paragraph(&mut page, "\n", 0, &text);
    }
    page
}

#[test]
fn page_has_the_findings_and_what_was_left_out() {
    use harness_explore::fixtures::interactions::{loss, search};

    let page = terminal(&search(loss, |it| it.budget = Some(22)).expect("a result"));
    let page = anstream::adapter::strip_str(&page).to_string();
    for line in [
        "ordinary-day: 3 findings (2 single faults, 1 pair)",
        "1  mesh-restart",
        "2  scale-down:feed, then surge:app-feed",
        "   impact   70 s lost, 0 s separately (3 of 3 fresh seeds)",
    ] {
        assert!(page.lines().any(|it| it == line), "{line}\n{page}");
    }
    assert!(page.contains("22 of their 30 pairs") && page.contains("not reported  1 "), "{page}");
}

#[test]
fn pair_on_one_line_has_the_loss_of_its_halves() {
    use harness_explore::fixtures::interactions::{loss, search};

    let all = search(loss, |options| options.budget = Some(22)).expect("a result").weaknesses;
    let line = brief(&all, &all[1], 2);
    assert_eq!(line, "2  scale-down:feed, then surge:app-feed: 70 s lost, 0 s separately\n");
}

#[test]
fn many_findings_fit_one_screen_and_a_new_one_keeps_its_details() {
    use harness_explore::fixtures::interactions::{loss, search};

    let mut found = search(loss, |it| it.budget = Some(0)).expect("a result");
    found.weaknesses = vec![found.weaknesses[0].clone(); 15];
    found.weaknesses[14].status = Some(Status::New);
    let page = anstream::adapter::strip_str(&terminal(&found)).to_string();
    assert!(page.lines().count() <= LINES_MAX, "{page}");
    assert!(
        page.contains("14 mesh-restart: 80 s lost\n15 [new] mesh-restart\n   impact"),
        "{page}"
    );
}

#[test]
fn check_shows_earlier_losses_and_replays_the_new_finding() {
    use harness_explore::fixtures::interactions::{loss, search};

    let mut found = search(loss, |it| it.budget = Some(0)).expect("a result");
    found.weaknesses[0].loss_before = Some(19.0);
    found.weaknesses[1].status = Some(Status::New);
    let page = anstream::adapter::strip_str(&terminal(&found)).to_string();
    assert!(
        page.contains("80 s lost (3 of 3 fresh seeds); 19 s on the earlier manifests"),
        "{page}"
    );
    assert!(page.contains("\nreplay 2 "), "{page}");
    let line = brief(&found.weaknesses, &found.weaknesses[0], 1);
    assert_eq!(line, "1  mesh-restart: 80 s lost; 19 s on the earlier manifests\n");
}

#[test]
fn numbered_fix_directory_gets_a_note() {
    use harness_explore::fixtures::interactions::{loss, search};

    let mut found = search(loss, |it| it.budget = Some(0)).expect("a result");
    for (directory, has_note) in [("fixes/all", false), ("fixes/all-2", true)] {
        found.all_fixes = Some(directory.into());
        assert_eq!(foot(&found).contains("an earlier search"), has_note, "{directory}");
    }
}

#[test]
fn finding_on_one_line_says_that_it_has_no_fix() {
    use harness_explore::fixtures::interactions::{loss, search};
    use harness_explore::interactions::{Fix, FixVerdict};

    let mut all = search(loss, |it| it.budget = Some(0)).expect("a result").weaknesses;
    all[0].fix = Some(Fix {
        verdict: FixVerdict::None,
        edits: Vec::new(),
        loss: None,
        same_as: None,
        blocked: None,
        stateful: Vec::new(),
        data_loss: Vec::new(),
        curve: Vec::new(),
        tried: Vec::new(),
        directory: None,
    });
    assert_eq!(brief(&all, &all[0], 1), "1  mesh-restart: 80 s lost; no fix found\n");
}
