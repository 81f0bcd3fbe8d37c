//! The program `anatomy`. Its code is in the module `cli` of the library.

/// Runs allocate many small objects.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> std::process::ExitCode {
    anatomy_lab::main()
}
