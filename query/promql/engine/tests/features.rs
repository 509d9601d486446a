//! The results of queries while the features that change results are off, which is the default.

use quorate_query::Features;
use quorate_query::promqltest::{Memory, Settings, Shards, TestStorage, run_script};

/// Runs a script with the result-changing features off, both on one shard and with push-down to several.
fn passes(script: &str) {
    let features = Features {
        delayed_name_removal: false,
        use_start_timestamps: false,
        ..Features::ALL
    };
    let storages: [&mut dyn TestStorage; 2] = [&mut Memory::default(), &mut Shards::new(8)];
    for storage in storages {
        let outcomes = run_script(script, storage, &Settings { features });
        for outcome in outcomes.expect("the storage works") {
            let failure = outcome.failure.map(|failure| format!("{failure:#}"));
            assert_eq!(failure, None, "line {}: {}", outcome.line, outcome.query);
        }
    }
}

#[test]
fn names_go_with_each_function() {
    passes(
        r#"
load 1m
  jobs{q="a"} 5 5 5
  jobs{q="b"} -3 -3 stale

eval instant at 0 sum by (__name__) (jobs{q="a"} or abs(jobs{q="b"}))
  jobs 5
  {} 3

eval range from 0 to 2m step 1m sum by (__name__) (jobs{q="a"} or abs(jobs{q="b"}))
  jobs 5 5 5
  {} 3 3

eval instant at 0 topk by (__name__) (1, jobs{q="a"} or abs(jobs{q="b"}))
  jobs{q="a"} 5
  {q="b"} 3

eval instant at 0 count_values by (__name__) ("v", abs(jobs))
  {v="5"} 1
  {v="3"} 1

eval instant at 0 abs(jobs) == jobs
  {q="a"} 5
"#,
    );
}

#[test]
fn counters_begin_where_their_samples_do() {
    passes(
        r#"
load 1m
  m_total@st _ -30s -30s -30s
  m_total _ 10 20 40

eval instant at 1m increase(m_total[2m])

eval range from 1m to 3m step 1m resets(m_total[5m])
  {} 0 0 0

eval instant at 3m irate(m_total[5m])
  {} 0.3333333333333333

eval instant at 2m increase(m_total[3m])
  expect no_warn
  {} 15

eval instant at 1m start_timestamp(m_total)
"#,
    );
}
