//! Checks manifests and patches as the apiserver would, and finds the line of a mistake.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use apimachinery::selector::Label;
use apimachinery::{Resource, decode, manifest, prepare, validate};
use serde_json::{Value, json};
use toml::Spanned;

use super::arguments::Arguments;
use super::file::{File, WrittenManifest};
use super::texts::Text;
use crate::action::object::describe_object;
use crate::error::{Problem, not_among, problem};
use crate::manifests::{
    ApiResource, DeployTool, ImageProgram, InstalledWorkload, Manifests, WebhookPort,
    has_foreign_address, is_made_by_cluster, text,
};
use crate::platform::{Platform, Role};
use crate::{ActionKind, ObjectAction, Selection, SystemKind, placeholder};

const NO_SERVER: &str = "no [[image]] provides a binary for its server";

/// A warning about a manifest.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Warning {
    Note(String),
    /// The run does not create an object.
    LeftOut {
        name: String,
        why: String,
    },
}

fn left_out(object: &Value, why: &str) -> Warning {
    Warning::LeftOut { name: describe_object(object), why: why.to_owned() }
}

/// An object with its manifest and the first line of its document.
struct Located<'f> {
    object: Value,
    text: &'f Text,
    line: usize,
}

/// Returns the manifests of a file.
pub(super) fn read(
    file: &File,
    world: SystemKind,
    platform: &Platform,
) -> Result<Manifests, Problem> {
    let own = file.manifests.as_ref();
    if let (SystemKind::Standalone, Some(written)) = (world, own) {
        return Err(problem(written.span(), "`manifests` is not allowed in this kind of scenario"));
    }
    let mut warnings = BTreeSet::from_iter(file.file_warnings.iter().cloned().map(Warning::Note));
    let mut installed = own.map_or(Ok(Vec::new()), |it| parse(it, &mut warnings))?;
    let (mut applied, mut withdrawn) = (Vec::new(), Vec::new());
    for step in &file.step {
        let mut objects =
            step.manifest.as_ref().map_or(Ok(Vec::new()), |it| parse(it, &mut warnings))?;
        match ActionKind::named(step.action.get_ref()) {
            Some(ActionKind::Apply) => applied.extend(objects),
            Some(ActionKind::Release) => {
                // The step runs its other hooks itself.
                objects.retain(|located| manifest::is_installed(&located.object));
                applied.extend(objects);
            }
            _ => withdrawn.extend(objects),
        }
    }
    let written = Vec::from_iter(installed.iter().map(|located| located.object.clone()));
    let hooks = installed.iter().chain(&applied).filter(|it| !manifest::is_installed(&it.object));
    warnings.extend(
        hooks.map(|it| left_out(&it.object, "`helm install` does not run this type of hook")),
    );
    for list in [&mut installed, &mut applied, &mut withdrawn] {
        list.retain(|it| manifest::is_installed(&it.object));
    }
    let all = || installed.iter().chain(&applied).chain(&withdrawn);
    let namespace = file.cluster.namespace.as_ref().map(|name| name.get_ref().clone());
    let tool = match &file.cluster.deploy_tool {
        Some(name) if name.get_ref() == "helm" => DeployTool::Helm,
        Some(name) if name.get_ref() != "kubectl" => {
            return Err(problem(name.span(), "`deploy-tool` is `kubectl` or `helm`"));
        }
        _ => DeployTool::Kubectl,
    };
    let mut manifests = Manifests {
        is_given: own.is_some(),
        tool,
        namespace: namespace.unwrap_or_default(),
        custom: all().flat_map(|it| ApiResource::defined_by(&it.object)).collect(),
        images: images(file)?,
        requests: super::requests::read(file)?,
        ..Manifests::default()
    };
    for located in installed.iter().chain(&applied) {
        warnings.extend(located.check(&manifests)?);
        warnings.extend(located.idle_parts(&manifests));
    }
    // As for `kubectl delete`, the kind and the name are enough.
    for located in &withdrawn {
        let is_known = manifests.resource_of(&located.object).is_some();
        if !is_known || !located.object["metadata"]["name"].is_string() {
            warnings.extend(located.check(&manifests)?);
        }
    }
    let [installed, applied] =
        [installed, applied].map(|all| manifests.complete(all.into_iter().map(|it| it.object)));
    if manifests.is_given {
        let all = [&installed[..], &applied].concat();
        manifests.workloads = InstalledWorkload::among(&all, installed.len());
        let webhooks = platform.with_role(Role::Webhook).filter_map(|it| manifests.workload(it));
        manifests.webhooks = webhooks.flat_map(|it| WebhookPort::of(it, &all)).collect();
        for object in all.iter().filter(|it| manifests.has_simulated_webhooks(it)) {
            warnings.remove(&left_out(object, NO_SERVER));
        }
    }
    for mut object in written {
        if !manifest::is_installed(&object) || manifests.resource_of(&object).is_none() {
            if text(&object, "/metadata/namespace").is_empty() {
                object["metadata"]["namespace"] = manifests.namespace.as_str().into();
            }
            manifests.skipped.push(object);
        }
    }
    manifests.warnings = join_left_out(warnings);
    manifests.objects = installed;
    Ok(manifests)
}

/// Makes one sentence of those on the objects that are left out for the same reason.
fn join_left_out(warnings: BTreeSet<Warning>) -> Vec<String> {
    let (mut all, mut names) = (Vec::new(), BTreeMap::<_, Vec<_>>::new());
    for warning in warnings {
        match warning {
            Warning::LeftOut { name, why } => names.entry(why).or_default().push(name),
            Warning::Note(text) => all.push(text),
        }
    }
    all.extend(names.into_iter().filter_map(|(why, names)| {
        Some(match names.split_last()? {
            (only, []) => format!("{only} is skipped because {why}"),
            (last, rest) => format!("{} and {last} are skipped because {why}", rest.join(", ")),
        })
    }));
    all
}

fn images(file: &File) -> Result<Vec<ImageProgram>, Problem> {
    super::values::unique("the image", file.image.iter().map(|image| &image.name))?;
    let image = |written: &super::file::Image| {
        let command = shlex::split(written.command.get_ref()).filter(|words| !words.is_empty());
        match command {
            _ if file.manifests.is_none() => {
                Err(problem(written.name.span(), "[[image]] needs the `manifests` key"))
            }
            None => Err(problem(written.command.span(), "expected a program with its arguments")),
            Some(command) => Ok(ImageProgram {
                name: written.name.get_ref().clone(),
                command,
                directory: written.directory.clone(),
                allows_worker_crashes: written.allow_worker_crashes,
            }),
        }
    };
    file.image.iter().map(image).collect()
}

/// Returns what changes when the program of an image does, so that stored runs are not taken for its own.
pub(super) fn identify(image: &super::file::Image) -> String {
    let words = shlex::split(image.command.get_ref()).unwrap_or_default();
    let files = words.iter().filter_map(|word| image.directory.join(word).metadata().ok());
    files.map(|file| format!("{} {:?}", file.len(), file.modified().ok())).collect()
}

fn parse<'f>(
    written: &'f Spanned<WrittenManifest>,
    warnings: &mut BTreeSet<Warning>,
) -> Result<Vec<Located<'f>>, Problem> {
    let mut all = Vec::new();
    for text in &written.get_ref().texts {
        let objects = manifest::objects(&text.content);
        let objects = objects.map_err(|wrong| problem(text.span(wrong.line), wrong.message))?;
        if objects.is_empty() {
            let name = text.path.as_deref().unwrap_or("an inline manifest");
            warnings.insert(Warning::Note(format!("{name} has no objects")));
        }
        all.extend(objects.into_iter().map(|(line, object)| Located { object, text, line }));
    }
    if !all.iter().any(|it| manifest::is_installed(&it.object))
        && !written.get_ref().texts.is_empty()
    {
        return Err(problem(written.span(), "the manifest has no objects"));
    }
    Ok(all)
}

fn built_in(resource: &ApiResource) -> Option<&'static Resource> {
    let mut all = Resource::builtin().iter().map(|it| &**it);
    all.find(|it| it.kind == resource.kind && it.api_version() == resource.api_version)
}

/// Gives a value the types of a resource. An error has the path of a field and a message.
fn conform(resource: &Resource, value: &mut Value) -> Result<(), (String, String)> {
    let mut faults = Vec::new();
    let written = value.clone();
    if let Err(why) = decode::conform(&resource.schema, &resource.ty, value, &mut faults) {
        return Err(locate(resource, written).unwrap_or((String::new(), why)));
    }
    // The directives of a strategic merge patch begin with `$`.
    match faults.into_iter().find(|fault| !fault.contains('$')) {
        Some(fault) => Err((fault.split('"').nth(1).unwrap_or_default().to_owned(), fault)),
        None => Ok(()),
    }
}

/// Finds the value that the decoder refuses, whose message has no index and often no field. Each round keeps only
/// one field or item of the last one.
fn locate(resource: &Resource, mut object: Value) -> Option<(String, String)> {
    let error_with = |object: &Value, pointer: &str, part: &Value| {
        let mut copy = object.clone();
        copy.pointer_mut(pointer)?.clone_from(part);
        decode::conform(&resource.schema, &resource.ty, &mut copy, &mut Vec::new()).err()
    };
    let (mut pointer, mut path) = (String::new(), String::new());
    loop {
        let value = object.pointer(&pointer)?.clone();
        let (empty, parts): (_, Vec<_>) = match &value {
            Value::Object(fields) => {
                let alone = |(name, inner): (&String, &Value)| {
                    let escaped = name.replace('~', "~0").replace('/', "~1");
                    (escaped, format!(".{name}"), json!({ name: inner }))
                };
                (json!({}), fields.iter().map(alone).collect())
            }
            Value::Array(items) => {
                let alone = |(n, item)| ("0".to_owned(), format!("[{n}]"), json!([item]));
                (json!([]), items.iter().enumerate().map(alone).collect())
            }
            _ => (value.clone(), Vec::new()),
        };
        if let Some(why) = error_with(&object, &pointer, &empty) {
            let path = path.trim_start_matches('.');
            let is_shown = value == empty && resource.kind != "Secret";
            let shown = if is_shown { format!(" is {value}") } else { String::new() };
            let why = match why.contains("quantities must match") {
                true => "expected a quantity such as 500m, 300Mi or 300M".to_owned(),
                false => why,
            };
            return Some((path.to_owned(), format!("{path}{shown}: {why}")));
        }
        let (token, step, part) =
            parts.into_iter().find(|(.., part)| error_with(&object, &pointer, part).is_some())?;
        *object.pointer_mut(&pointer)? = part;
        (pointer, path) = (format!("{pointer}/{token}"), path + &step);
    }
}

impl Located<'_> {
    fn span(&self, field: &str) -> Range<usize> {
        self.text.span(manifest::line_of(&self.text.content, self.line, field))
    }

    /// Returns a warning if the object is left out or does nothing.
    fn check(&self, manifests: &Manifests) -> Result<Option<Warning>, Problem> {
        let (name, mut object) = (describe_object(&self.object), self.object.clone());
        let wrong =
            |(field, why): (String, String)| problem(self.span(&field), format!("{name}: {why}"));
        let Some(resource) = manifests.resource_of(&object) else {
            return self.explain_unknown_kind(manifests).map(Some);
        };
        let Some(built_in) = built_in(&resource) else { return Ok(None) };
        conform(built_in, &mut object).map_err(wrong)?;
        let Some(metadata) = object["metadata"].as_object_mut() else { return Ok(None) };
        let given = metadata.remove("namespace").filter(|name| *name != "");
        if resource.is_namespaced {
            metadata
                .insert("namespace".into(), given.unwrap_or(manifests.namespace.clone().into()));
        }
        if !metadata.contains_key("name") {
            return Err(wrong((
                "metadata".to_owned(),
                "a scenario needs `metadata.name`".to_owned(),
            )));
        }
        metadata.insert("uid".into(), "0".into());
        prepare::create(built_in, &mut object, "2000-01-01T00:00:00Z");
        if let Some(cause) = validate::create(built_in, &object).into_iter().next() {
            return Err(wrong((
                cause.field.clone(),
                format!("{}: {}", cause.field, cause.message),
            )));
        }
        let metrics = object["spec"]["metrics"].as_array().into_iter().flatten();
        let mut others =
            metrics.filter(|it| !it["type"].as_str().is_some_and(|it| it.ends_with("Resource")));
        Ok(match resource.kind.as_str() {
            "NetworkPolicy" if !manifests.is_given => Some(Warning::Note(format!(
                "{name} has no effect on the mesh; use a `partition` to model it"
            ))),
            "HorizontalPodAutoscaler" if others.next().is_some() => Some(Warning::Note(format!(
                "{name} scales only by CPU and memory, and never scales down if it has another \
                 metric"
            ))),
            "APIService" | "MutatingWebhookConfiguration" | "ValidatingWebhookConfiguration"
                if manifests.images.is_empty() =>
            {
                Some(left_out(&self.object, NO_SERVER))
            }
            _ => None,
        })
    }

    /// Returns a sentence on each part of an object that does not act in a scenario.
    fn idle_parts(&self, manifests: &Manifests) -> Vec<Warning> {
        let (name, spec) = (describe_object(&self.object), &self.object["spec"]);
        let Some(resource) = manifests.resource_of(&self.object).and_then(|it| built_in(&it))
        else {
            return Vec::new();
        };
        if is_made_by_cluster(&self.object) {
            return vec![left_out(&self.object, "the cluster creates such objects itself")];
        }
        // Unlike mini-apiserver on its own, a scenario has a load balancer and an autoscaler.
        let ignored = match resource.kind.as_str() {
            "HorizontalPodAutoscaler" | "APIService" => Vec::new(),
            "Service" => {
                let mut service = self.object.clone();
                service.pointer_mut("/spec/type").map(Value::take);
                validate::warnings::ignored_parts(resource, &service)
            }
            _ => validate::warnings::ignored_parts(resource, &self.object),
        };
        let mut all =
            Vec::from_iter(ignored.iter().map(|it| format!("{name}: the run ignores {it}")));
        let is_set = |it: &Value| ![Value::Null, json!("None"), json!(""), json!([])].contains(it);
        if has_foreign_address(&self.object) && spec["clusterIP"] != "" {
            all.push(format!(
                "{name}: the run ignores spec.clusterIP, which is outside of 10.96.0.0/16"
            ));
        }
        // With programs, that depends on their images and on the journeys.
        if resource.kind == "Ingress" && manifests.images.is_empty() {
            all.push(format!(
                "{name} routes no requests because no [[image]] provides a binary for its \
                 controller"
            ));
        } else if resource.kind == "Service" {
            let fields = [
                "sessionAffinity",
                "trafficDistribution",
                "loadBalancerSourceRanges",
                "externalName",
            ];
            all.extend(
                fields
                    .iter()
                    .filter(|it| is_set(&spec[it]))
                    .map(|it| format!("{name}: the run ignores spec.{it}")),
            );
        }
        all.into_iter().map(Warning::Note).collect()
    }

    /// An unknown kind is a mistake in a known group. In another one it belongs to an add-on.
    fn explain_unknown_kind(&self, manifests: &Manifests) -> Result<Warning, Problem> {
        let [version, kind] =
            ["apiVersion", "kind"].map(|it| self.object[it].as_str().unwrap_or_default());
        let group = |version: &str| version.rsplit_once('/').map_or("", |it| it.0).to_owned();
        let all: Vec<_> = manifests.resources().collect();
        let is_add_on = group(version).contains('.')
            && all.iter().all(|it| group(&it.api_version) != group(version));
        let versions: Vec<_> =
            all.iter().filter(|it| it.kind == kind).map(|it| &*it.api_version).collect();
        match versions[..] {
            _ if is_add_on => {
                Ok(left_out(&self.object, &format!("no manifest defines the kind {kind}")))
            }
            [] => {
                Err(not_among(self.span("kind"), "the kind", kind, all.iter().map(|it| &*it.kind)))
            }
            _ => Err(not_among(
                self.span("apiVersion"),
                &format!("for a {kind}, the version"),
                version,
                versions,
            )),
        }
    }
}

impl Arguments<'_> {
    /// Returns the manifests of a step as one text.
    pub fn manifest(&self) -> Result<String, Problem> {
        let texts = &self.required("manifest", &self.step.manifest)?.get_ref().texts;
        Ok(texts.iter().map(|text| text.content.as_str()).collect::<Vec<_>>().join("\n---\n"))
    }

    /// Returns the action `delete`.
    pub fn deletion(&self) -> Result<ObjectAction, Problem> {
        let step = self.step;
        if step.manifest.is_none() {
            return Ok(ObjectAction::Delete(self.selection()?.0));
        }
        match [&step.object, &step.namespace, &step.selector].into_iter().flatten().next() {
            Some(other) => Err(problem(other.span(), "`manifest` names the objects already")),
            None => Ok(ObjectAction::Withdraw(self.manifest()?)),
        }
    }

    /// Returns the action `patch`.
    pub fn patch(&self) -> Result<ObjectAction, Problem> {
        let (selection, resource) = self.selection()?;
        let written = self.required("patch", &self.step.patch)?;
        let wrong = |why: String| problem(written.span(), format!("the patch: {why}"));
        let is_open = self.step.when.is_some() && placeholder::is_in(written.get_ref());
        let text = match is_open {
            true => placeholder::fill(written.get_ref(), &mut |_| Ok("null".to_owned()))
                .map_err(wrong)?,
            false => written.get_ref().clone(),
        };
        let mut documents = manifest::documents(&text).map_err(|it| wrong(it.message))?;
        documents.retain(|(_, document)| !document.is_null());
        match (&mut documents[..], built_in(&resource).filter(|_| !is_open)) {
            ([(_, patch @ Value::Object(_))], Some(resource)) => {
                conform(resource, patch).map_err(|(_, why)| wrong(why))?;
            }
            ([(_, Value::Object(_))], None) => {}
            ([(_, Value::Array(all))], _) if all.iter().all(|it| it["op"].is_string()) => {}
            _ => return Err(wrong("expected fields to merge, or a list of operations".to_owned())),
        }
        Ok(ObjectAction::Patch(selection, written.get_ref().clone()))
    }

    fn selection(&self) -> Result<(Selection, ApiResource), Problem> {
        let (step, manifests) = (self.step, &self.inventory.manifests);
        let object = self.required("object", &step.object)?;
        let optional =
            |value: &Option<Spanned<String>>| value.as_ref().map(|it| it.get_ref().clone());
        let selection = Selection {
            object: object.get_ref().clone(),
            namespace: optional(&step.namespace),
            selector: optional(&step.selector),
        };
        let (word, name) = selection.parts();
        let Some(resource) = manifests.resource(word) else {
            let all: BTreeSet<_> = manifests.resources().map(|it| it.plural).collect();
            return Err(not_among(
                object.span(),
                "the resource",
                word,
                all.iter().map(String::as_str),
            ));
        };
        match (&step.selector, name) {
            (Some(selector), Some(_)) => {
                return Err(problem(
                    selector.span(),
                    "`selector` needs an `object` without a name",
                ));
            }
            (Some(selector), None) if !placeholder::is_in(selector.get_ref()) => {
                Label::parse_all(selector.get_ref())
                    .map_err(|why| problem(selector.span(), why))?;
            }
            (None, Some("")) => return Err(problem(object.span(), "expected RESOURCE/NAME")),
            _ => {}
        }
        Ok((selection, resource))
    }
}
