//! The program behind `cargo xtask simulate`.

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> anyhow::Result<()> {
    #[cfg(debug_assertions)]
    return ottla_simulator::main();
    #[cfg(not(debug_assertions))]
    anyhow::bail!("the simulation needs a build with debug assertions");
}
