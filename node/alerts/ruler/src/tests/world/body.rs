//! The simulated log, network, series and receiver, as one node sees them.

use super::*;

/// The simulated environment of a node, from one start until it is killed.
#[derive(Clone)]
pub(super) struct Body {
    pub(super) world: World,
    pub(super) node: usize,
    pub(super) life: u64,
}

impl Body {
    /// Simulates a *step*: an operation that takes a while, and at which the node may fail.
    pub(super) async fn step(&self) {
        let (pause, is_last) = {
            let mut state = self.world.state.lock();
            let is_last = !state.is_calm && state.leader == Some(self.node) && {
                state.steps_left = state.steps_left.saturating_sub(1);
                state.steps_left == 0
            };
            (state.dice.random_range(0..20), is_last)
        };
        if is_last {
            self.world.fail(self.node);
        }
        self.alive().await;
        sleep(Duration::from_millis(pause)).await;
        self.alive().await;
    }

    /// Waits while the node is paused, and for ever if it was killed.
    async fn alive(&self) {
        let mut health = {
            let state = self.world.state.lock();
            let node = &state.nodes[self.node];
            (node.life == self.life).then(|| node.health.subscribe())
        };
        match &mut health {
            Some(health) => drop(health.wait_for(|health| *health != Health::Paused).await),
            None => pending().await,
        }
        if self.world.state.lock().nodes[self.node].life != self.life {
            pending().await
        }
    }

    pub(super) fn is_cut_off(&self) -> bool {
        *self.world.state.lock().nodes[self.node].health.borrow() == Health::CutOff
    }
}

impl Log for Body {
    fn propose(&self, change: Bytes) -> BoxFuture<'_, Result<Bytes, ApiError>> {
        async move {
            self.step().await;
            let reply = {
                let mut state = self.world.state.lock();
                if state.leader != Some(self.node) {
                    return Err(error(ErrorCode::NoLeader));
                }
                if change.len() > MAX_ENTRY_BYTES {
                    return Err(error(ErrorCode::Internal));
                }
                state.entries.push(change.clone());
                let position = LogPosition::new(1, state.entries.len() as u64);
                let mut reply = Bytes::new();
                for (at, node) in state.nodes.iter().enumerate() {
                    let Some((_, table)) = &node.running else { continue };
                    let applied = table.apply(position, Payload::Command(&change), true).unwrap();
                    if at == self.node {
                        reply = applied;
                    }
                }
                reply
            };
            self.step().await;
            if self.is_cut_off() {
                Err(error(ErrorCode::Timeout))
            } else {
                Ok(reply)
            }
        }
        .boxed()
    }

    fn catch_up(&self, timeout: Duration) -> BoxFuture<'_, Result<(), ApiError>> {
        async move {
            self.step().await;
            let has_leader = self.world.state.lock().leader.is_some();
            if self.is_cut_off() || !has_leader {
                sleep(timeout).await;
                return Err(error(ErrorCode::NoQuorum));
            }
            // By asking the other nodes, a node learns who their leader is.
            self.world.state.lock().learn(self.node);
            Ok(())
        }
        .boxed()
    }

    fn lead_term(&self) -> Option<u64> {
        *self.world.state.lock().nodes[self.node].lead_term.borrow()
    }

    fn serves_stale_reads(&self) -> bool {
        true
    }

    fn leader(&self) -> Option<u64> {
        self.world.state.lock().leader.map(|node| node as u64)
    }

    fn changed(&self, known: Option<u64>) -> BoxFuture<'_, bool> {
        let mut lead_term = self.world.state.lock().nodes[self.node].lead_term.subscribe();
        async move {
            self.alive().await;
            if lead_term.wait_for(|term| *term != known).await.is_err() {
                pending::<()>().await;
            }
            self.alive().await;
            true
        }
        .boxed()
    }

    fn election_after(&self, term: u64) -> BoxFuture<'_, Election> {
        async move {
            let (mut elected, mut health) = {
                let state = self.world.state.lock();
                (
                    state.elected.subscribe(),
                    state.nodes[self.node].health.subscribe(),
                )
            };
            drop(elected.wait_for(|election| election.term > term).await);
            drop(health.wait_for(|health| *health == Health::Well).await);
            self.alive().await;
            *elected.borrow()
        }
        .boxed()
    }

    fn formats(&self) -> Formats {
        self.world.setting.formats
    }

    fn max_entry_bytes(&self) -> usize {
        MAX_ENTRY_BYTES
    }
}

impl GroupNetwork for Body {
    fn own(&self) -> u64 {
        self.node as u64
    }

    fn holders(&self) -> Vec<u64> {
        (0..NODES as u64)
            .filter(|node| *node != self.node as u64)
            .collect()
    }

    fn is_gone(&self, node: u64) -> BoxFuture<'_, bool> {
        let node = usize::try_from(node).unwrap();
        let is_gone = move |()| !self.is_cut_off() && self.world.state.lock().nodes[node].running.is_none();
        self.step().map(is_gone).boxed()
    }

    fn call(
        &self,
        node: u64,
        call: Bytes,
        timeout: Duration,
    ) -> BoxFuture<'_, Result<WatchCallResponse, ApiError>> {
        async move {
            self.step().await;
            let called = {
                let state = self.world.state.lock();
                let index = usize::try_from(node).unwrap();
                let node = &state.nodes[index];
                let is_well = *node.health.borrow() == Health::Well;
                if state.paused_by_call == Some(index) {
                    node.health.send_replace(Health::Paused);
                }
                node.running.clone().filter(|_| is_well)
            };
            let Some((ruler, _)) = called.filter(|_| !self.is_cut_off()) else {
                return Err(error(ErrorCode::NoLeader));
            };
            let server = GroupServer::new(vec![ruler]);
            let request = tonic::Request::new(WatchCallRequest { call });
            let answer = tokio::time::timeout(timeout, server.serve(request)).await;
            self.step().await;
            answer.map_err(|_| error(ErrorCode::NoLeader))
        }
        .boxed()
    }
}

impl RuleQueries for Body {
    fn features(&self) -> quorate_promql::Features {
        quorate_promql::Features::ALL
    }

    fn evaluate_all(
        &self,
        _: Arc<str>,
        queries: Vec<RuleQuery>,
    ) -> BoxFuture<'_, Result<Vec<RuleQueryResult>, ApiError>> {
        let hangs = queries.iter().any(|query| query.query.text == "hangs");
        let answer = move |query: RuleQuery| {
            let instances: Vec<String> = match query.query.text.as_str() {
                "storm" if is_down(0, query.time_ms) => (0..STORM).map(|at| format!("s{at}")).collect(),
                "up == 0" => (0..INSTANCES)
                    .filter(|at| is_down(*at, query.time_ms))
                    .map(|at| at.to_string())
                    .collect(),
                // Each stored write of `ALERTS` is one series, which is named after its number of samples.
                "ALERTS" => {
                    let writes = self.world.alerts_writes().into_iter();
                    let of_tick = writes.filter(|write| write.time_ms == query.time_ms);
                    of_tick.map(|write| format!("sees {}", write.samples)).collect()
                }
                // A query that is a number N returns N series.
                count => (0..count.parse().unwrap_or(0))
                    .map(|at: u32| at.to_string())
                    .collect(),
            };
            let samples = instances.into_iter().map(|instance| VectorSample {
                labels: Labels::from_pairs([("instance", instance)]).unwrap(),
                timestamp_ms: query.time_ms,
                value: 0.0,
                histogram: None,
            });
            RuleQueryResult {
                value: Ok(Value::Vector(samples.collect())),
                took: Duration::ZERO,
            }
        };
        async move {
            self.step().await;
            if hangs {
                pending::<()>().await;
            }
            if self.is_cut_off() {
                Err(error(ErrorCode::NoQuorum))
            } else {
                Ok(queries.into_iter().map(answer).collect())
            }
        }
        .boxed()
    }
}

impl Recorder for Body {
    fn write<'a>(
        &'a self,
        _: &'a Arc<str>,
        samples: Vec<&'a Sample>,
    ) -> BoxFuture<'a, Result<Option<Refusal>, ApiError>> {
        async move {
            let began_ms = self.world.now_ms();
            self.step().await;
            match self.world.setting.storage {
                Storage::Well => {}
                Storage::Slow => sleep(Duration::from_secs(1)).await,
                Storage::Full => return Err(error(ErrorCode::Overloaded)),
                Storage::Silent => {
                    sleep(Duration::from_secs(10)).await;
                    return Err(error(ErrorCode::Timeout));
                }
            }
            let is_alerts = |(_, sample): &&&Sample| sample.labels.get("__name__") == Some("ALERTS");
            let alerts: Vec<_> = samples.iter().filter(is_alerts).collect();
            for of_tick in alerts.chunk_by(|a, b| a.0 == b.0) {
                self.world.state.lock().alerts_writes.push(AlertsWrite {
                    began_ms,
                    time_ms: of_tick[0].0,
                    samples: of_tick.len(),
                });
            }
            let is_refused = |(_, sample): &&Sample| sample.labels.get("__name__") == Some("refused");
            Ok(samples.iter().any(is_refused).then(|| Refusal {
                text: "the limit of series is reached".to_owned(),
                samples: 1,
                are_duplicates: false,
            }))
        }
        .boxed()
    }
}

impl Notifier for Body {
    fn attempt<'a>(&'a self, attempt: Attempt<'a>) -> BoxFuture<'a, Outcome> {
        let notification = attempt.notification;
        async move {
            let began_ms = self.world.now_ms();
            self.step().await;
            let has_troubles = self.world.setting.trouble == Trouble::Any;
            let takes_ms = {
                let mut state = self.world.state.lock();
                // Some receivers are slow.
                let is_slow = has_troubles && state.dice.random_ratio(1, 3);
                if is_slow {
                    state.dice.random_range(0..8_000)
                } else {
                    self.world.setting.respond_after_ms
                }
            };
            let takes = Duration::from_millis(takes_ms);
            if tokio::time::timeout(attempt.timeout, sleep(takes)).await.is_err() {
                return Verdict::Unknown("no answer".to_owned());
            }
            self.alive().await;
            let alerts = notification.alerts.iter().map(|alert| {
                let instance = alert.labels.get("instance").unwrap().to_owned();
                (
                    instance,
                    show_time(alert.starts_at_ms),
                    alert.is_resolved(notification.decided_at_ms),
                )
            });
            let mut all = attempt.config.integrations(&notification.receiver).iter();
            let position = all.position(|one| std::ptr::eq(one, attempt.integration));
            let owner = position.and_then(|position| attempt.config.on_call.owner(position as u32));
            let is_unanswered = {
                let mut state = self.world.state.lock();
                // The receiver sometimes fails too.
                if has_troubles && state.dice.random_ratio(1, 10) {
                    return Verdict::Later("the receiver is down".to_owned());
                }
                let is_unanswered = has_troubles && state.dice.random_ratio(1, 20);
                state.deliveries.push(Delivery {
                    id: notification.id.clone(),
                    receiver: notification.receiver.clone(),
                    owner: owner.map(str::to_owned),
                    node: self.node,
                    began_ms,
                    at_ms: self.world.clock.now_ms(),
                    is_unanswered,
                    alerts: alerts.collect(),
                });
                is_unanswered
            };
            self.step().await;
            if is_unanswered {
                Verdict::Unknown("the answer was lost".to_owned())
            } else {
                Verdict::Delivered
            }
        }
        .map(|verdict| Outcome {
            verdict,
            receipt: None,
            warning: None,
        })
        .boxed()
    }
}
