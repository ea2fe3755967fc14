//! The program behind `cargo xtask sim deployment`.

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> Result<(), String> {
    #[cfg(debug_assertions)]
    return ottla_simulator::main().map_err(|error| error.to_string());
    #[cfg(not(debug_assertions))]
    Err("the simulation needs a build with debug assertions".to_owned())
}
