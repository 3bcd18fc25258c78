
/// Returns whether this thread has the bug. The simulation gives the thread the name of the bug.
pub fn has_bug(name: &str) -> bool {
    std::thread::current().name() == Some(name)
}
