// A reader that misses the cache loads a price and stores it later. If an update invalidates the
// entry in between, the old price stays in the cache.
use std::collections::HashMap;
use std::sync::{Mutex, RwLock};
use std::{env, process, thread, time::Duration};

#[derive(Default)]
struct Cache {
    prices: HashMap<u32, u32>,
    generation: u64,
}

#[derive(Default)]
struct Catalog {
    database: RwLock<HashMap<u32, u32>>,
    cache: Mutex<Cache>,
    fixed: bool,
}

impl Catalog {
    fn price(&self, item: u32) -> u32 {
        let generation = {
            let cache = self.cache.lock().unwrap();
            if let Some(&price) = cache.prices.get(&item) {
                return price;
            }
            cache.generation
        };
        let price = self.database.read().unwrap().get(&item).copied().unwrap_or(0);
        let mut cache = self.cache.lock().unwrap();
        if !self.fixed || cache.generation == generation {
            cache.prices.insert(item, price);
        }
        price
    }

    fn set_price(&self, item: u32, price: u32) {
        self.database.write().unwrap().insert(item, price);
        let mut cache = self.cache.lock().unwrap();
        cache.prices.remove(&item);
        cache.generation += 1;
    }
}

fn main() {
    let catalog = &Catalog { fixed: env::var_os("FIXED").is_some(), ..Catalog::default() };
    thread::scope(|scope| {
        for shopper in 0..3 {
            scope.spawn(move || {
                for visit in 0..20 {
                    catalog.price((shopper + visit) % 4);
                    thread::sleep(Duration::from_millis(17 + 6 * u64::from(shopper)));
                }
            });
        }
        for item in 0..4 {
            thread::sleep(Duration::from_millis(70));
            catalog.set_price(item, 100 + item);
        }
    });
    for item in 0..4 {
        let price = catalog.price(item);
        if price != 100 + item {
            println!("violation: item {item} costs {price}, but was set to {}", 100 + item);
            process::exit(1);
        }
    }
}
