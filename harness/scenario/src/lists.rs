//! Operations on short lists that keep the order of their items.

/// Returns the items without those that equal an earlier one.
pub fn distinct<T: PartialEq>(items: impl IntoIterator<Item = T>) -> Vec<T> {
    group_by(items, T::eq).into_iter().map(|mut group| group.swap_remove(0)).collect()
}

/// Puts each item into the first group whose first item it `fits`, or else into a new one.
pub fn group_by<T>(
    items: impl IntoIterator<Item = T>,
    fits: impl Fn(&T, &T) -> bool,
) -> Vec<Vec<T>> {
    let mut groups: Vec<Vec<T>> = Vec::new();
    for item in items {
        match groups.iter_mut().find(|group| fits(&group[0], &item)) {
            Some(group) => group.push(item),
            None => groups.push(vec![item]),
        }
    }
    groups
}

/// Replaces the end of a list of more than `max` texts by one, which `more` makes of their number.
pub fn shorten(texts: &mut Vec<String>, max: usize, more: impl FnOnce(usize) -> String) {
    if texts.len() > max {
        let count = texts.split_off(max - 1).len();
        texts.push(more(count));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn groups_and_their_items_keep_the_order_of_the_list() {
        assert_eq!(distinct([3, 1, 3, 2, 1]), [3, 1, 2]);
        let near = |first: &i32, item: &i32| (first - item).abs() <= 1;
        assert_eq!(group_by([5, 1, 6, 7, 0], near), [vec![5, 6], vec![1, 0], vec![7]]);
    }

    #[test]
    fn shortened_list_has_the_limit_with_its_last_text() {
        let shortened = |text: &str| {
            let mut texts = text.split(' ').map(String::from).collect();
            shorten(&mut texts, 3, |count| format!("+{count}"));
            texts.join(" ")
        };
        assert_eq!(shortened("a b c"), "a b c");
        assert_eq!(shortened("a b c d"), "a b +2");
    }
}
