//! The sequential round trips of the common requests of each service, against `round_trips.txt`.

use simulator::{Place, round_trip_counts};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

#[test]
#[ignore = "processes"]
fn round_trips_are_those_of_the_table() {
    let ended: Vec<_> = std::thread::scope(|scope| {
        let services: Vec<_> = round_trip_counts().map(|count| scope.spawn(count)).collect();
        services.into_iter().map(|service| service.join()).collect()
    });
    let counted = ended.into_iter().flat_map(|service| service.expect("its requests succeed"));
    let counted = counted.map(|one| (one.request, one.counts));
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/costs/round_trips.txt");
    costs::check_round_trips(path, Place::ALL.map(Place::title), &counted.collect::<Vec<_>>());
}
