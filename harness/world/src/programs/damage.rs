//! The faults `flip-bit` and `truncate-file`.

use std::path::Path;

use harness_env::pattern::matches_pattern;

use super::Programs;
use super::machine::log_loss;

/// What happens to a file.
#[derive(Clone, Copy)]
pub(crate) enum Damage {
    FlippedBit,
    CutEnd,
}

impl Programs {
    /// Damages one of the files of a machine that a pattern selects, and describes that. Returns `None` if no such
    /// file has data.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn damage(
        &self,
        name: &str,
        pattern: &str,
        damage: Damage,
    ) -> Result<Option<String>, String> {
        let (world, machines) = (self.0.world, &mut self.0.state.lock().machines);
        let Some(machine) = machines.get_mut(name) else { return Ok(None) };
        let disk = machine.machine.disk.clone();
        let failed = |error| format!("cannot damage a file of {name}: {error}");
        // Two steps at one moment must not flip the same bit.
        let mut rng =
            world.rng(&format!("damage {} of {name} at {:?}", machine.damages, world.now()));
        if machine.has_lost_power(world, name) {
            // Otherwise only the next boot would undo the unsynced writes.
            log_loss(
                name,
                &disk.lose_power(harness_vtime::Damage::Random(rng.bits())).map_err(failed)?,
            );
        }
        let is_wanted = |path: &Path| matches_pattern(pattern, &path.to_string_lossy());
        let files = disk.files_with_data(is_wanted);
        let Some(path) = rng.pick(&files) else { return Ok(None) };
        let file = format!("{} on {name}", path.display());
        machine.damages += 1;
        Ok(Some(match damage {
            Damage::FlippedBit => {
                let offset = disk.flip_bit(path, rng.bits()).map_err(failed)?;
                format!("a bit flips in byte {offset} of {file}")
            }
            Damage::CutEnd => {
                let [before, after] = disk.cut_end(path, rng.bits()).map_err(failed)?;
                format!("{file} is cut from {before} to {after} bytes")
            }
        }))
    }
}
