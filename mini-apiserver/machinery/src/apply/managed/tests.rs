//! Tests of the owners of fields.

use super::*;

fn writer(manager: &str, time: &str) -> Writer {
    let (manager, time) = (manager.to_string(), Some(time.to_string()));
    Writer { manager, subresource: String::new(), time }
}

fn resource(plural: &str) -> &'static Resource {
    Resource::builtin().iter().find(|resource| resource.plural == plural).expect(plural)
}

fn fields(object: &Value) -> Vec<(&str, &Value)> {
    let entries = object["metadata"]["managedFields"].as_array().into_iter().flatten();
    entries.map(|entry| (entry["manager"].as_str().unwrap(), &entry["fieldsV1"])).collect()
}

#[test]
fn create_owns_all_fields_but_names_and_new_structs() {
    let mut pod = json!({
        "metadata": {"name": "a", "labels": {"x": "y"}},
        "spec": {"containers": [{"name": "c", "image": "i"}], "nodeSelector": {"a": "b"}},
        "status": {"phase": "Running"},
    });
    update(resource("pods"), &writer("me", "t1"), None, &mut pod);
    let expected = json!({
        "f:metadata": {"f:labels": {".": {}, "f:x": {}}},
        "f:spec": {
            "f:containers": {"k:{\"name\":\"c\"}": {".": {}, "f:image": {}, "f:name": {}}},
            "f:nodeSelector": {},
        },
    });
    assert_eq!(fields(&pod), [("me", &expected)]);
}

#[test]
fn update_takes_changed_fields_and_drops_removed_ones() {
    let configmaps = resource("configmaps");
    let mut old = json!({"metadata": {}, "data": {"a": "1", "b": "1", "c": "1"}});
    update(configmaps, &writer("one", "t1"), None, &mut old);
    let mut new = json!({"metadata": {}, "data": {"a": "1", "b": "2"}});
    update(configmaps, &writer("two", "t2"), Some(&old), &mut new);
    let (one, two) = (json!({"f:data": {".": {}, "f:a": {}}}), json!({"f:data": {"f:b": {}}}));
    assert_eq!(fields(&new), [("one", &one), ("two", &two)]);
}

#[test]
fn repeated_write_changes_nothing() {
    let configmaps = resource("configmaps");
    let mut old = json!({"metadata": {}, "data": {"a": "1"}});
    update(configmaps, &writer("one", "t1"), None, &mut old);
    let mut new = json!({"metadata": {}, "data": {"a": "1"}});
    update(configmaps, &writer("two", "t2"), Some(&old), &mut new);
    assert_eq!(new, old);
}

#[test]
fn empty_entry_resets_the_list_and_nothing_is_recorded_after_it() {
    let configmaps = resource("configmaps");
    let mut old = json!({"metadata": {}, "data": {"a": "1"}});
    update(configmaps, &writer("one", "t1"), None, &mut old);
    let mut new = json!({"metadata": {"managedFields": [{}]}, "data": {"a": "2"}});
    update(configmaps, &writer("one", "t2"), Some(&old), &mut new);
    assert_eq!(new, json!({"metadata": {}, "data": {"a": "2"}}));
}

#[test]
fn oldest_updates_are_merged_beyond_ten() {
    let configmaps = resource("configmaps");
    let mut object = json!({"metadata": {}, "data": {"k": "v"}});
    update(configmaps, &writer("m00", "t00"), None, &mut object);
    for n in 1..15 {
        let old = object.clone();
        object["data"][format!("k{n}")] = "v".into();
        let writer = writer(&format!("m{n:02}"), &format!("t{n:02}"));
        update(configmaps, &writer, Some(&old), &mut object);
    }
    let entries = fields(&object);
    assert_eq!(entries.len(), 10);
    assert_eq!(entries[0].0, "ancient-changes");
    assert_eq!(entries[9].0, "m14");
}

#[test]
fn changed_time_alone_is_no_change() {
    let object = |time: &str, value: &str| json!({"metadata": {"managedFields": [{"manager": "a", "time": time}]}, "data": value});
    assert!(is_same(&object("t1", "a"), &object("t2", "a")));
    assert!(!is_same(&object("t1", "a"), &object("t1", "b")));
}
