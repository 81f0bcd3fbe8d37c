//! Evaluates the documented examples of the libraries (apiserver 1.35 `pkg/cel/library`).

use cel::Value as Cel;

use super::{Budget, Compiled, Failure, Input, Old};

fn evaluate(text: &str) -> Result<Cel, Failure> {
    evaluate_within(text, 1_000_000)
}

fn evaluate_within(text: &str, operations: i64) -> Result<Cel, Failure> {
    let input = Input::new(Cel::Null, &Budget::new(10_000_000));
    Compiled::new(text).expect(text).evaluate(&input, Old::Absent, operations)
}

#[test]
fn documented_examples_have_the_documented_values() {
    for text in [
        // Lists and sets.
        "[1, 2, 3].isSorted() && ['a', 'b', 'b', 'c'].isSorted() && ![2.0, 1.0].isSorted()",
        "[1, 3].sum() == 4 && [1.0, 3.0].sum() == 4.0 && [].sum() == 0",
        "[duration('1m'), duration('1s')].sum() == duration('1m1s')",
        "[1, 3].min() == 1 && [1, 3].max() == 3 && ([0] + []).min() == 0",
        "[1, 2, 2, 3].indexOf(2) == 1 && [1.0].indexOf(1.1) == -1 && [].indexOf('string') == -1",
        "['a', 'b', 'b', 'c'].lastIndexOf('b') == 2 && 'abcb'.lastIndexOf('b') == 3",
        "sets.contains([1, 2, 3, 4], [2, 3]) && !sets.contains([1], [2]) && sets.contains([], [])",
        "sets.equivalent([1], [1, 1]) && !sets.equivalent([1, 2], [1])",
        "sets.intersects([1], [1, 2]) && !sets.intersects([1], []) && !sets.intersects([1], [2])",
        // Regular expressions.
        "'abc 123'.find('[0-9]+') == '123' && 'abc 123'.find('xyz') == ''",
        "'123 abc 456'.findAll('[0-9]+') == ['123', '456'] && '123'.findAll('xyz') == []",
        "'123 abc 456'.findAll('[0-9]+', 1) == ['123']",
        // Quantities.
        "isQuantity('1.3Gi') && !isQuantity('1,3G') && !isQuantity('200K') && !isQuantity('Mi')",
        "quantity('50000000G').isInteger() && !quantity('9999999999999999999999G').isInteger()",
        "quantity('50k').asInteger() == 50000 && quantity('-1').sign() == -1",
        "quantity('50k').sub(20000).asApproximateFloat() == 30000.0",
        "quantity('50k').add(quantity('20k')) == quantity('70k')",
        "quantity('50k').add(20).sub(quantity('100k')).sub(-50000) == quantity('20')",
        "quantity('200M').compareTo(quantity('0.2G')) == 0 && !quantity('1000m').isInteger()",
        "quantity('50Mi').isGreaterThan(quantity('50M')) && quantity('50M').isLessThan(quantity('100M'))",
        // Versions.
        "isSemver('1.0.0') && !isSemver('hello') && !isSemver('v1.0') && isSemver('v1.0', true)",
        "semver('01.01.01', true) == semver('1.1.1') && semver('1.2.3').major() == 1",
        "semver('1.2.3').compareTo(semver('2.0.0')) == -1 && semver('1.0.0-a').isLessThan(semver('1.0.0'))",
        // Addresses and networks.
        "isIP('127.0.0.1') && isIP('::1') && !isIP('127.0.0.256') && !isIP('::ffff:1.2.3.4')",
        "ip.isCanonical('2001:db8::abcd') && !ip.isCanonical('2001:DB8::ABCD')",
        "ip('127.0.0.1').family() == 4 && ip('::1').isLoopback() && ip('::').isUnspecified()",
        "ip('ff02::1').isLinkLocalMulticast() && !ip('224.0.1.1').isLinkLocalMulticast()",
        "ip('169.254.169.254').isLinkLocalUnicast() && !ip('fd80::1').isLinkLocalUnicast()",
        "ip('192.168.0.1').isGlobalUnicast() && !ip('255.255.255.255').isGlobalUnicast()",
        "isCIDR('192.168.0.0/16') && !isCIDR('192.168.0.0/33') && !isCIDR('::1/129')",
        "cidr('192.168.0.0/24').containsIP('192.168.0.1') && !cidr('::/0').containsIP(ip('10.0.0.1'))",
        "cidr('192.168.0.0/16').containsCIDR('192.168.10.0/24')",
        "!cidr('192.168.0.0/24').containsCIDR(cidr('192.168.0.0/23'))",
        "cidr('192.168.0.1/24').ip() == ip('192.168.0.1') && cidr('::1/128').prefixLength() == 128",
        "string(cidr('2001:db8:1::/32').masked()) == '2001:db8::/32'",
        "type(cidr('192.168.0.0/24')) == net.CIDR",
        // URLs.
        "isURL('https://user:pass@example.com:80/path?query=val#fragment') && isURL('/absolute-path')",
        "!isURL('https://a:b:c/') && !isURL('../relative-path')",
        "url('/path').getScheme() == '' && url('https://example.com:80/').getHost() == 'example.com:80'",
        "url('https://[::1]:80/').getHost() == '[::1]:80' && url('https://[::1]/').getHostname() == '::1'",
        "url('https://example.com:80/').getPort() == '80' && url('https://[::1]/').getPort() == ''",
        "url('https://example.com/path with spaces/').getEscapedPath() == '/path%20with%20spaces/'",
        "url('https://example.com/p?k1=a&k2=b&k2=c#d').getQuery() == { 'k1': ['a'], 'k2': ['b', 'c'] }",
        "url('https://example.com').getEscapedPath() == '' && url('https://example.com').getQuery() == {}",
        // Formats.
        "!format.dns1123Label().validate('my-label-name').hasValue()",
        "format.dns1035Label().validate('1a').value().size() == 1",
        "!format.dns1123SubdomainPrefix().validate('mysubdomain.prefix.a-').hasValue()",
        "format.named('uuid').value().validate('1').value() == ['does not match the UUID format']",
        "!format.named('unknown').hasValue() && !format.datetime().validate('2021-01-01T00:00:00Z').hasValue()",
        // Macros with two variables.
        "[1, 2, 3].all(i, v, i < v) && {'a': 1}.all(k, v, k == 'a' && v == 1)",
        "[1, 2].exists(i, v, i == 1 && v == 2) && ![1, 1].existsOne(i, v, v == 1)",
        "[1, 2, 3].transformList(i, v, i > 0, 2 * v) == [4, 6]",
        "{'a': 1}.transformMap(k, v, k + string(v)) == {'a': 'a1'}",
        "{'a': 'b'}.transformMapEntry(k, v, {v: k}) == {'b': 'a'}",
        "[[1], [2]].all(i, row, row.all(j, cell, cell == i + j + 1))",
    ] {
        assert_eq!(evaluate(text), Ok(Cel::Bool(true)), "{text}");
    }
}

#[test]
fn invalid_arguments_have_the_errors_of_kubernetes() {
    for (text, error) in [
        ("[].min()", "min called on empty list"),
        ("quantity('1.5').asInteger()", "cannot convert value to integer"),
        ("ip('::ffff:1.2.3.4')", "IPv4-mapped IPv6 address \"::ffff:1.2.3.4\" is not allowed"),
        (
            "cidr('192.168.0.0/')",
            "network address parse error during conversion from string: network address parse error \
             during conversion from string: netip.ParsePrefix(\"192.168.0.0/\"): bad bits after slash: \"\"",
        ),
        (
            "url('../a')",
            "URL parse error during conversion from string: parse \"../a\": invalid URI for request",
        ),
        ("['a', 'a'].transformMapEntry(i, v, {v: i})", "insert failed: key already exists"),
    ] {
        assert_eq!(evaluate(text), Err(Failure::Error(error.to_string())), "{text}");
    }
}

#[test]
fn expression_beyond_a_limit_of_the_parser_is_refused() {
    let chain = |link: &str, count| format!("self{}", link.repeat(count));
    for (text, error) in [
        (chain("+1", 250), "max recursion depth exceeded"),
        (chain("+1", 8000), "Recursion limit"),
        (chain(".a", 9999), "Recursion limit"),
        (chain("[0]", 2000), "Recursion limit"),
        (chain(" in x", 2000), "Recursion limit"),
        (chain(".all(i,v,v)", 2000), "Recursion limit"),
        (chain("+1", 40_000), "more than 10000 operators"),
        (chain("+1", 500_000), "code point size exceeds limit"),
        (format!("{}1{}", "(".repeat(5000), ")".repeat(5000)), "Recursion limit"),
        (chain("?1:x", 5000), "Recursion limit"),
        (format!("{}#", " ".repeat(70_000)), "token recognition error"),
        ("#".repeat(4000), "token recognition error"),
    ] {
        let found = Compiled::new(&text).expect_err(error);
        assert!(found.contains(error) && found.len() < 1 << 18, "{:.20}: {found:.300}", text);
    }
}

#[test]
fn longest_chains_are_evaluated_on_a_small_stack() {
    let evaluate_all = || {
        for count in [14, 245] {
            assert_eq!(evaluate(&format!("0{}", "+1".repeat(count))), Ok(Cel::Int(count as i64)));
            assert_eq!(evaluate(&format!("'a'{}", ".trim()".repeat(count))), Ok(Cel::from("a")));
            let nested = format!("{}1{}", "(".repeat(count), ")".repeat(count));
            assert_eq!(evaluate(&nested), Ok(Cel::Int(1)));
        }
        assert_eq!(evaluate(&format!("true{}", " && 1 < 2".repeat(1000))), Ok(Cel::Bool(true)));
    };
    let thread = std::thread::Builder::new().stack_size(512 << 10);
    std::thread::scope(|scope| drop(thread.spawn_scoped(scope, evaluate_all).expect("a thread")));
}

#[test]
fn value_that_grows_without_a_loop_exceeds_the_budget() {
    let long = format!("'{}'", "a".repeat(20_000));
    let nest = format!(".map(x, {}x{})", "[".repeat(50), "]".repeat(50));
    for text in [
        format!("['a']{}", ".map(x, x + x)".repeat(60)),
        format!("[{long}]{}", ".map(x, [x, x])".repeat(60)),
        format!("[{long}]{}", ".map(x, {1: x, 2: x})".repeat(60)),
        format!("[url('/' + {long})]{}", ".map(lists, [lists, lists])".repeat(60)),
        format!("[{long}].map(x, x.replace('', x))"),
        format!("[{long}].map(x, x.split('').join(x))"),
        format!("[{long}].map(x, (x + x).indexOf(x + 'b'))"),
        format!("[1]{}", nest.repeat(10)),
        "lists.range(2000).all(i, lists.range(1000000).size() > 0)".to_string(),
        "[{1: lists.range(5000)}].all(m, m[1].all(i, m[?1].hasValue()))".to_string(),
    ] {
        assert_eq!(
            evaluate_within(&text, 100_000),
            Err(Failure::Budget),
            "{:.60}",
            &text[text.len() - 50..]
        );
    }
}

#[test]
fn loop_pays_once_for_a_regular_expression_and_not_for_the_size_of_a_map() {
    for text in [
        "lists.range(20000).all(i, string(i).matches('^.{1,63}$') && matches('a', 'a'))",
        "[lists.range(10000).transformMap(i, v, v)].all(m, m.all(k, k in m && m[k] < m.size()))",
        "['a'].all(ip, ip.startsWith('a')) && ['a'].all(sets, sets.endsWith('a'))",
    ] {
        assert_eq!(evaluate(text), Ok(Cel::Bool(true)), "{text}");
    }
}

#[test]
fn macros_visit_map_keys_in_sorted_order() {
    let keys = "{5: 0, 1: 0, 7: 0, 3: 0, 2: 0, 6: 0, 4: 0}.map(key, key)";
    for padding in [0, 40] {
        let text = format!("{keys}{} == [1, 2, 3, 4, 5, 6, 7]", " + []".repeat(padding));
        assert_eq!(evaluate(&text), Ok(Cel::Bool(true)), "{text}");
    }
}
