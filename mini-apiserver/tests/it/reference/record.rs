//! Sends recorded requests to a server that the developer names, and takes its answers where they differ.

use std::io::Write;
use std::net::SocketAddr;

use harness_env::real::Machine;
use serde_json::{Value, json};

use super::matching::Bindings;
use super::replay::Client;

/// Returns a file with the answers of a server; `None` if it has them already.
pub fn record(mut file: Value, setup: &Value, server: SocketAddr) -> Option<Value> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.expect("a runtime").block_on(async {
        let env = Machine::new("recorder", ".").with_ip(server.ip()).env();
        let client = Client::new(env, server, None);
        let version = version(&client).await;
        let (lacks_managers, mut is_changed) = (!file.to_string().contains("managedFields"), false);
        for story in file["stories"].as_array_mut().expect("a list of stories") {
            let name = story["story"].as_str().unwrap_or_default().to_string();
            let replayed = client.replay(&name, &story["steps"], setup, lacks_managers).await;
            let differences = replayed.unwrap_or_else(|why| {
                report(&format!("KEPT {name}: {why}"));
                Vec::new()
            });
            for difference in differences {
                let mut steps = story["steps"].as_array_mut().into_iter().flatten();
                let is_it = |step: &Value| {
                    difference.step.starts_with(&format!("{name}, {}:", step["step"]))
                };
                let step = steps.find(|step| is_it(step)).expect("the step of the difference");
                for (field, value) in difference.response.as_object().into_iter().flatten() {
                    step["response"][field] = value.clone();
                }
                report(&format!(
                    "CHANGED {}\n    {}",
                    difference.step,
                    difference.texts.join("\n    ")
                ));
                is_changed = true;
            }
        }
        file["server"] = version;
        is_changed.then_some(file)
    })
}

async fn version(client: &Client) -> Value {
    let request = json!({ "method": "GET", "path": "/version" });
    let response = client.send(&request, &Bindings::default()).await.expect("the server answers");
    let body = http_body_util::BodyExt::collect(response.into_body()).await.expect("a body");
    serde_json::from_slice::<Value>(&body.to_bytes()).expect("a version")["gitVersion"].take()
}

/// A passing test hides what `eprintln!` prints.
fn report(line: &str) {
    drop(writeln!(std::io::stderr(), "{line}"));
}
