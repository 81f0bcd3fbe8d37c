//! The median and the range of a sample.

use serde::{Deserialize, Serialize};
use statrs::statistics::{Data, Max, Median, Min};

/// The median and the range of some numbers.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Spread {
    /// The middle number, or the mean of the two in the middle.
    pub median: f64,
    /// The least number.
    pub min: f64,
    /// The greatest number.
    pub max: f64,
    /// How many numbers there are.
    pub count: usize,
}

impl Spread {
    /// Returns `None` if there are no numbers.
    pub fn of(numbers: Vec<f64>) -> Option<Spread> {
        let (count, data) = (numbers.len(), Data::new(numbers));
        (count > 0).then(|| Spread {
            median: data.median(),
            min: data.min(),
            max: data.max(),
            count,
        })
    }
}

#[test]
fn median_of_an_even_count_lies_between_the_middle_numbers() {
    let expected = Spread { median: 3.0, min: 1.0, max: 9.0, count: 4 };
    assert_eq!(Spread::of(vec![9.0, 2.0, 1.0, 4.0]), Some(expected));
    assert_eq!(Spread::of(Vec::new()), None);
}
