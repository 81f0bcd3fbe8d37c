//! Opens the HTML report from disk in Chromium and uses it by mouse and keyboard.
//!
//! Needs `chromium` and `chromedriver`.

use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::{Arc, OnceLock};

use fantoccini::key::Key;
use fantoccini::wd::WebDriverCompatibleCommand;
use fantoccini::{Client, ClientBuilder, Locator};
use harness_env::Lock;
use harness_explore::sweep::pool;
use harness_report::incident_report::{Analyses, Report};
use harness_scenario::outcome::buckets;
use harness_scenario::outcome::event_kind::{ETCD_LEADER, STANDIN_OFF, STANDIN_ON};
use harness_scenario::outcome::{ComponentState, Event};
use harness_scenario::{Outcome, Request, Scenario};
use hyper_util::client::legacy::connect::HttpConnector;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::{Child, Command};

/// The allocator of the program `anatomy`.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// The times of two steps of the short incident, in seconds from 14:10.
const MESH_RESTART: f64 = 180.0;
const DELETION: f64 = 600.0;

/// A report on the short incident, and its run.
struct Incident {
    page: PathBuf,
    outcome: Outcome,
}

fn incident() -> &'static Incident {
    static INCIDENT: OnceLock<Incident> = OnceLock::new();
    INCIDENT.get_or_init(write_report)
}

fn report() -> &'static Path {
    &incident().page
}

/// Returns the results of all analyses for systems with known cut sets, from a snapshot of the
/// report's tests.
fn findings() -> Analyses {
    let snapshot = include_str!(
        "../../harness/report/src/incident_report/snapshots/harness_report__incident_report__tests__findings.snap"
    );
    let json = &snapshot[snapshot.find("\n{").expect("JSON behind the header")..];
    serde_json::from_str(json).expect("findings")
}

fn short_incident() -> Scenario {
    harness_scenario::find("monzo-2017-short").expect("a built-in scenario")
}

fn write_report() -> Incident {
    let mut scenario = short_incident();
    let mut request = Request::new(Arc::new(scenario.clone()), scenario.defaults(), scenario.seed);
    let events: Arc<Lock<Vec<Event>>> = Arc::default();
    let sink = Arc::clone(&events);
    request.on_event = Some(Arc::new(move |event| sink.lock().push(event.clone())));
    let outcome = pool::execute(harness_world::run, request).expect("the cluster can be built");
    let events = &events.lock();
    // The page has all its sections only if the scenario has a recorded incident.
    let full = harness_scenario::find("monzo-2017").expect("a built-in scenario");
    (scenario.phases, scenario.references) = (full.phases, full.references);
    let findings = findings();
    let report =
        Report { scenario: &scenario, outcome: &outcome, events, analyses: &findings, build: "" };
    let page = Path::new(env!("CARGO_TARGET_TMPDIR")).join("report.html");
    let html = report.html(None, &[]);
    assert!(html.len() < 2_000_000, "{} bytes", html.len());
    std::fs::write(&page, html).expect("the folder for tests is writable");
    Incident { page, outcome }
}

/// A browser session and its `chromedriver`, which stops when this is dropped.
struct Browser {
    client: Client,
    _driver: Child,
}

impl Browser {
    /// Returns `None` if `chromedriver` is missing and not required.
    async fn start(dark: bool) -> Option<Self> {
        if !test_support::requires("chromedriver") {
            return None;
        }
        let mut driver = Command::new("chromedriver")
            .arg("--port=0")
            .stdout(Stdio::piped())
            .kill_on_drop(true)
            .spawn()
            .expect("chromedriver starts");
        let mut lines =
            BufReader::new(driver.stdout.take().expect("standard output is piped")).lines();
        let port = loop {
            let line = lines.next_line().await.expect("text").expect("a line with the port");
            if let Some(port) = line.split("successfully on port ").nth(1) {
                break port.trim_end_matches('.').to_owned();
            }
        };
        let scheme = if dark { "0" } else { "1" };
        let arguments = json!([
            "--headless",
            "--no-sandbox",
            "--disable-gpu",
            "--disable-quic",
            "--no-first-run",
            "--disable-background-networking",
            "--disable-component-update",
            "--disable-sync",
            "--window-size=1280,2000",
            format!("--blink-settings=preferredColorScheme={scheme}"),
        ]);
        let wanted = json!({
            "goog:chromeOptions": { "args": arguments },
            "goog:loggingPrefs": { "browser": "ALL" },
        });
        let Value::Object(wanted) = wanted else { unreachable!("the value is an object") };
        let client = ClientBuilder::new(HttpConnector::new())
            .capabilities(wanted)
            .connect(&format!("http://127.0.0.1:{port}"))
            .await
            .expect("a session");
        Some(Browser { client, _driver: driver })
    }

    /// Ends the session and checks that the page wrote nothing to the console.
    async fn close(self) {
        let console =
            self.client.issue_cmd(Console).await.expect("chromedriver returns the console");
        assert_eq!(console, json!([]));
        self.client.close().await.expect("the session ends");
    }

    async fn ask(&self, script: &str) -> Value {
        self.client.execute(script, Vec::new()).await.expect("the script runs")
    }

    /// Runs a script that calls `done` with its result.
    async fn wait(&self, script: &str) -> Value {
        let script = format!("const done = arguments[0]; {script}");
        self.client.execute_async(&script, Vec::new()).await.expect("the script calls `done`")
    }

    /// Sends a key to the element with the focus.
    async fn press(&self, key: &str) {
        let element = self.client.active_element().await.expect("an element has the focus");
        element.send_keys(key).await.expect("the key is sent");
    }
}

/// Reads the browser's console. The command is chromedriver's own, not one of WebDriver.
#[derive(Debug)]
struct Console;

impl WebDriverCompatibleCommand for Console {
    fn endpoint(
        &self,
        base: &url::Url,
        session: Option<&str>,
    ) -> Result<url::Url, url::ParseError> {
        base.join(&format!("session/{}/se/log", session.unwrap_or_default()))
    }

    fn method_and_body(&self, _: &url::Url) -> (http::Method, Option<String>) {
        (http::Method::POST, Some(json!({ "type": "browser" }).to_string()))
    }
}

const DETAIL: &str = "return document.getElementById('detail').textContent";

#[tokio::test(flavor = "current_thread")]
async fn timeline_marks_can_be_selected_by_mouse_and_keyboard() {
    let Some(browser) = Browser::start(false).await else { return };
    let client = &browser.client;
    let page = format!("file://{}", report().display());
    client.goto(&page).await.expect("the page loads");

    let fetched = "return performance.getEntriesByType('resource').length";
    assert_eq!(browser.ask(fetched).await, json!(0));

    let count = browser.ask("return document.querySelectorAll('.mark').length").await;
    assert!(count.as_u64().is_some_and(|count| count > 20), "{count}");
    let drawn = "return ['#timeline .arrow', '#impact g.strip', '#causes g.outage', '#indicators path.curve']
        .filter(what => document.querySelector(what) === null)";
    assert_eq!(browser.ask(drawn).await, json!([]), "missing elements");
    let mark = client.find(Locator::Css(".mark.act")).await.expect("a mark of an operator step");
    mark.click().await.expect("the element can be clicked");
    let first = browser.ask(DETAIL).await;
    assert!(first.as_str().is_some_and(|text| text.contains('·')), "{first}");

    client
        .active_element()
        .await
        .expect("the mark has the focus")
        .send_keys(&char::from(Key::Right).to_string())
        .await
        .expect("the key is sent");
    let second = browser.ask(DETAIL).await;
    assert_ne!(first, second, "the arrow key leads to the next mark");
    client
        .active_element()
        .await
        .expect("the next mark has the focus")
        .send_keys(&char::from(Key::Left).to_string())
        .await
        .expect("the key is sent");
    assert_eq!(browser.ask(DETAIL).await, first, "the arrow key leads back");

    let in_order = "return document.querySelectorAll('.mark[tabindex=\"0\"]').length";
    assert_eq!(browser.ask(in_order).await, json!(1), "Tab stops once in the timeline");
    browser.close().await;
}

/// The state that the replay shows: clock time, machines, and the text of each journey.
const SHOWN: &str = "
    const texts = kind => Object.fromEntries([...document.querySelectorAll('#replay g.' + kind)].map(part =>
        [part.querySelector('.name').textContent, part.querySelector('.state').textContent]));
    return {
        clock: document.getElementById('replay-clock').textContent,
        machines: texts('machine'),
        journeys: texts('journey'),
    }";

/// Checks the replay against the record of the run at `at` seconds from the scenario's zero.
fn assert_shown(shown: &Value, outcome: &Outcome, at: f64) {
    assert_eq!(shown["clock"], short_incident().calendar.time(at));
    for journey in &outcome.journeys {
        let mut started = journey.buckets.iter().filter(|bucket| bucket.start as f64 <= at);
        let bucket = started.next_back().expect("a bucket");
        let ratio = bucket.ratio().expect("requests");
        let end = (bucket.start + buckets::WIDTH) as f64;
        let count =
            |kind: &str| outcome.timeline.iter().filter(|e| e.kind == kind && e.at <= end).count();
        let text = if journey.name == "card-payment" && count(STANDIN_ON) > count(STANDIN_OFF) {
            "stand-in".to_owned()
        } else {
            format!("{} %", (ratio * 100.0).floor())
        };
        assert_eq!(shown["journeys"][&journey.name], text, "{} at {at}", journey.name);
    }
    let mut elected = outcome.timeline.iter().filter(|e| e.kind == ETCD_LEADER && e.at <= at);
    let leader = &elected.next_back().expect("etcd has a leader").machine;
    let machines = shown["machines"].as_object().expect("an object");
    let leaders: Vec<_> = machines.iter().filter(|(_, state)| *state == "leader").collect();
    assert_eq!(leaders, [(leader, &json!("leader"))], "at {at}");
    for node in machines.keys().filter(|name| name.starts_with("node-")) {
        let mut changes = outcome.state_changes.iter().filter(|change| {
            change.machine == *node && change.process.starts_with("linkerd-") && change.at <= at
        });
        let runs =
            changes.next_back().expect("each node has a proxy").state == ComponentState::Running;
        assert_eq!(machines[node] != "no proxy", runs, "{node} at {at}");
    }
}

#[tokio::test(flavor = "current_thread")]
async fn replay_shows_the_recorded_state_after_play_and_seek() {
    let Some(browser) = Browser::start(false).await else { return };
    let client = &browser.client;
    client.goto(&format!("file://{}", report().display())).await.expect("the page loads");
    let outcome = &incident().outcome;
    let main = outcome.acts.last().expect("the run has an act");
    let end = "return Number(document.getElementById('replay-slider').max)";
    let end = browser.ask(end).await.as_f64().expect("a number");
    let deploy = 1.0;
    let restart = MESH_RESTART + 60.0;
    let deletion = DELETION + 45.0;
    for at in [deploy, restart, deletion] {
        let second = end - (main.end - at);
        let seek = format!(
            "const slider = document.getElementById('replay-slider');
            slider.value = {second};
            slider.dispatchEvent(new Event('input'));"
        );
        browser.ask(&seek).await;
        assert_shown(&browser.ask(SHOWN).await, outcome, at);
    }

    let time = "return document.getElementById('replay-slider').valueAsNumber";
    let mark = Locator::Css(".step-mark[title$='deploy ledger'] span");
    let mark = client.find(mark).await.expect("a mark with a label");
    mark.click().await.expect("the mark can be clicked");
    let deployed = browser.ask(time).await.as_f64().expect("a number");
    assert!((deployed - (end - main.end)).abs() < 1.0, "the mark leads to its step: {deployed}");
    let play = client.find(Locator::Id("replay-play")).await.expect("a button");
    play.click().await.expect("the button can be clicked");
    let has_advanced = format!(
        "const slider = document.getElementById('replay-slider');
        const check = () => slider.valueAsNumber > {deployed} ? done(true) : requestAnimationFrame(check);
        check();"
    );
    assert_eq!(browser.wait(&has_advanced).await, json!(true));
    browser.press("k").await;
    let paused = browser.ask(time).await;
    let two_frames_later = "requestAnimationFrame(() => requestAnimationFrame(() =>
        done(document.getElementById('replay-slider').valueAsNumber)))";
    assert_eq!(browser.wait(two_frames_later).await, paused, "k pauses the replay");
    let before = format!(
        "return [...document.querySelectorAll('.step-mark')].map(mark => Number(mark.dataset.at))
            .findLast(at => at < {paused} - 0.5)"
    );
    let before = browser.ask(&before).await;
    browser.press("j").await;
    assert_eq!(browser.ask(time).await, before, "j leads to the previous step");
    browser.ask("document.getElementById('replay-slider').focus()").await;
    browser.press(&char::from(Key::Right).to_string()).await;
    let later = browser.ask(time).await.as_f64();
    assert!(later > before.as_f64(), "the arrow key moves the slider: {later:?}, {before}");
    browser.close().await;
}

/// Pairs of texts that overlap in the replay or in the graph of causes.
const OVERLAPS: &str = "
    const texts = [...document.querySelectorAll('#replay svg text, #replay .step-mark span, #causes svg text')]
        .filter(text => text.textContent.trim() !== '')
        .map(text => ({ text: text.textContent, box: text.getBoundingClientRect() }));
    const overlap = (a, b) => a.left < b.right - 1 && b.left < a.right - 1
        && a.top < b.bottom - 4 && b.top < a.bottom - 4;
    return texts.flatMap((one, n) => texts.slice(n + 1)
        .filter(other => overlap(one.box, other.box))
        .map(other => one.text + ' / ' + other.text));";

#[tokio::test(flavor = "current_thread")]
async fn report_layout_fits_the_window_in_light_and_dark_mode() {
    let path = report();
    let mut backgrounds = Vec::new();
    for dark in [false, true] {
        let Some(browser) = Browser::start(dark).await else { return };
        browser.client.goto(&format!("file://{}", path.display())).await.expect("the page loads");
        let structure = browser
            .ask(
                "return [...document.querySelectorAll('section')].map(section => {
                    const box = section.getBoundingClientRect();
                    return [section.id, box.width > 900, box.height > 100];
                })",
            )
            .await;
        let sections = [
            "summary",
            "replay",
            "causes",
            "impact",
            "timeline",
            "recorded",
            "indicators",
            "cutsets",
            "counterfactuals",
            "fixes",
            "policies",
            "reproduction",
        ];
        assert_eq!(structure, json!(sections.map(|id| json!([id, true, true]))));
        for width in [1000, 1280, 1600] {
            browser.client.set_window_size(width, 1000).await.expect("the window has a new size");
            let sideways = "return document.documentElement.scrollWidth <= innerWidth";
            assert_eq!(browser.ask(sideways).await, json!(true), "horizontal scrolling at {width}");
            assert_eq!(browser.ask(OVERLAPS).await, json!([]), "overlapping text at {width}");
        }
        let phone = "const frame = document.createElement('iframe');
            frame.style.cssText = 'width: 400px; height: 800px; border: 0';
            document.body.append(frame);
            const page = frame.contentDocument;
            page.write('<!doctype html>' + document.head.outerHTML + '<body>' +
                [...document.querySelectorAll('nav, section')].map(one => one.outerHTML).join(''));
            page.close();
            const shown = (selector) => [...page.querySelectorAll(selector)].filter(one => one.checkVisibility());
            const drawings = shown(':is(#replay, #causes, #impact, #timeline, #indicators) :is(svg, .tiles, .nodes)');
            const fit = drawings.length > 10 && drawings.every(one => one.getBoundingClientRect().right <= 400);
            const heights = shown('svg').flatMap(svg => [...svg.querySelectorAll('text')]).map(text => {
                const { a, b } = text.getScreenCTM();
                return parseFloat(frame.contentWindow.getComputedStyle(text).fontSize) * Math.hypot(a, b);
            });
            const found = [fit && heights.length > 10 && Math.min(...heights) >= 10,
                page.documentElement.scrollWidth <= 400, page.body.innerText.includes('A simulated run')];
            frame.remove();
            return found";
        assert_eq!(browser.ask(phone).await, json!([true, true, true]), "a screen of 400 pixels");
        let hidden = "return [...document.querySelectorAll('svg text')]
            .filter(text => text.getBoundingClientRect().width === 0).length";
        assert_eq!(browser.ask(hidden).await, json!(0), "labels without width");
        backgrounds
            .push(browser.ask("return getComputedStyle(document.body).backgroundColor").await);
        let screenshot = browser.client.screenshot().await.expect("a screenshot");
        assert!(screenshot.starts_with(b"\x89PNG") && screenshot.len() > 20_000);
        browser.close().await;
    }
    assert_ne!(backgrounds[0], backgrounds[1]);
}

#[tokio::test(flavor = "current_thread")]
async fn report_draws_every_cut_set_interaction_chart_and_policy() {
    let Some(browser) = Browser::start(false).await else { return };
    let client = &browser.client;
    client.goto(&format!("file://{}", report().display())).await.expect("the page loads");
    let findings = findings();
    let analysis = findings.cut_sets.first().expect("an analysis");
    let comparison = findings.comparison.expect("a comparison");

    for (n, search) in analysis.searches.iter().enumerate() {
        let marks = format!(
            "return document.querySelectorAll('svg.matrix')[{n}].querySelectorAll('.cut circle.on').length"
        );
        let conditions: usize = search.cuts.iter().map(|cut| cut.order).sum();
        assert_eq!(browser.ask(&marks).await, json!(conditions), "{}", search.name);
    }
    // The second search has few relevant conditions, so the chart contains all their sets.
    let sets = 1_usize << analysis.searches[1].cuts[0].order;
    let nodes = "return document.querySelectorAll('svg.hasse .node').length";
    assert_eq!(browser.ask(nodes).await, json!(sets));
    let spectra = "return document.querySelectorAll('svg.spectrum').length";
    assert_eq!(browser.ask(spectra).await, json!(analysis.searches.len()));
    let curves = "return document.querySelectorAll('#policies path.curve').length";
    assert_eq!(browser.ask(curves).await, json!(comparison.standings.len()));

    let link =
        client.find(Locator::Css("nav a[href='#cutsets']")).await.expect("a link to the section");
    link.click().await.expect("the element can be clicked");
    let seen = "const box = document.getElementById('cutsets').getBoundingClientRect();
        return box.top < innerHeight && box.bottom > 0";
    assert_eq!(browser.ask(seen).await, json!(true));
    let open = "return document.querySelector('#cutsets details').open";
    assert_eq!(browser.ask(open).await, json!(false));
    let summary = client.find(Locator::Css("#cutsets details summary")).await.expect("a summary");
    summary.click().await.expect("the summary can be clicked");
    assert_eq!(browser.ask(open).await, json!(true));
    let numbers = "return Object.keys(JSON.parse(document.getElementById('analyses').textContent))";
    assert_eq!(browser.ask(numbers).await, json!(["explanation", "lattices", "league"]));
    browser.close().await;
}
