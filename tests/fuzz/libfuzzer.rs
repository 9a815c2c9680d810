//! Runs a test with the inputs of libFuzzer. `run.py` builds this, and starts a process for each test.

#![expect(unsafe_code, reason = "libFuzzer has a C interface")]

use std::ffi::{CString, c_char, c_int};
use std::{cell::Cell, env, panic, path::PathBuf, process};

use nix::sys::signal::{SigSet, Signal};

type Check<'a> = &'a dyn Fn(&[u8]);

thread_local! {
    static CHECK: Cell<Option<Check<'static>>> = const { Cell::new(None) };
}

libfuzzer_sys::fuzz_target!(|octets: &[u8]| {
    CHECK.get().expect("set by run")(octets);
    register_reached_counters();
});

unsafe extern "C" {
    // These two are in counters.c.
    safe fn clear_counters();
    safe fn register_reached_counters();
    fn LLVMFuzzerTestOneInput(octets: *const u8, length: usize) -> c_int;
    fn LLVMFuzzerRunDriver(
        count: *mut c_int,
        arguments: *mut *const *const c_char,
        test: unsafe extern "C" fn(*const u8, usize) -> c_int,
    ) -> c_int;
}

/// Mutates the files in `seeds` and in `./corpus`, and adds those that reach new code to the latter.
pub(crate) fn run(options: &str, seeds: &[PathBuf], check: Check<'_>) -> ! {
    // A panic that a supervisor would catch is a finding too.
    let print = panic::take_hook();
    panic::set_hook(Box::new(move |info| {
        print(info);
        process::abort();
    }));
    // libFuzzer checks its timeout only when this thread gets the signal, so the process starts with it blocked.
    SigSet::from(Signal::SIGALRM).thread_unblock().unwrap();
    let program = env::args().next().unwrap();
    let seeds = seeds.iter().map(|path| path.to_str().unwrap());
    let words = [&program, "corpus"]
        .into_iter()
        .chain(seeds)
        .chain(options.split(' '));
    let words = Vec::from_iter(words.map(|word| CString::new(word).unwrap()));
    let arguments = Vec::from_iter(words.iter().map(|word| word.as_ptr()));
    let mut count = c_int::try_from(arguments.len()).unwrap();
    clear_counters();
    // SAFETY: this function neither returns nor unwinds, so `check` and the arguments live until the process ends.
    process::exit(unsafe {
        CHECK.set(Some(std::mem::transmute::<Check<'_>, Check<'static>>(check)));
        LLVMFuzzerRunDriver(&mut count, &mut arguments.as_ptr(), LLVMFuzzerTestOneInput)
    })
}
