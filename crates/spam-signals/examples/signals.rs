//! The signals without a server, for tests/filter/signals.py. For the path on each line of its input it prints the points, the
//! microseconds that the file has taken, and the names of its signals. Without input it prints the table.

use std::{error::Error, fs, io, time::Instant};

use spam_signals::{Signal, report_of_file};

fn main() -> Result<(), Box<dyn Error>> {
    let paths = io::stdin().lines().collect::<Result<Vec<_>, _>>()?;
    if paths.is_empty() {
        Signal::ALL
            .iter()
            .for_each(|signal| println!("{} {}", signal.name(), signal.points()));
    }

    for path in paths {
        let file = fs::read(path)?;
        let started = Instant::now();
        let report = report_of_file(&file);
        let took = started.elapsed().as_micros();

        let names = Vec::from_iter(report.signals.iter().map(|signal| signal.name()));
        println!("{} {took} {}", report.points(), names.join(" "));
    }
    Ok(())
}
