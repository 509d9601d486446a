//! Parts of the responses about alerts. These types borrow their data, so that a list needs little more memory than its
//! JSON text.

use std::collections::BTreeMap;

use quorate_alerting::notify::{Delivery, show_time};
use quorate_http_server::response::Rfc3339;
use quorate_series::Labels;
use schemars::JsonSchema;
use serde::{Serialize, Serializer};

/// Labels as an object.
#[derive(JsonSchema)]
#[schemars(inline, description = "", with = "BTreeMap<String, String>")]
pub(super) struct LabelSet<'a>(pub(super) &'a Labels);

impl Serialize for LabelSet<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.0.iter())
    }
}

/// Unix milliseconds as RFC 3339.
#[derive(JsonSchema)]
#[schemars(inline, description = "", with = "Rfc3339")]
pub(super) struct Time(pub(super) i64);

impl Time {
    /// Converts a time. Returns `None` for 0, which stands for no time.
    pub(super) fn given(time_ms: i64) -> Option<Time> {
        (time_ms != 0).then_some(Time(time_ms))
    }
}

impl Serialize for Time {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&show_time(self.0))
    }
}

/// A list whose items are produced one at a time, during serialization.
pub(super) struct List<I>(pub(super) I);

impl<I: Iterator<Item: Serialize> + Clone> Serialize for List<I> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.0.clone())
    }
}

/// The progress of an alert's notification to one integration.
#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "Delivery")]
pub(super) struct DeliveryJson<'a> {
    receiver: &'a str,
    integration: &'a str,
    #[schemars(extend("enum" = ["pending", "delivered", "retrying", "muted"]))]
    state: &'static str,
    detail: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    time: Option<Time>,
    muted_by: &'a [String],
}

impl<'a> From<&'a Delivery> for DeliveryJson<'a> {
    fn from(delivery: &'a Delivery) -> DeliveryJson<'a> {
        DeliveryJson {
            receiver: &delivery.receiver,
            integration: &delivery.integration,
            state: delivery.state.as_str(),
            detail: &delivery.detail,
            time: Time::given(delivery.at_ms),
            muted_by: &delivery.muted_by,
        }
    }
}

/// The value of an alert as Prometheus writes it: `1e+00`.
pub(super) fn exponent(value: f64) -> String {
    if !value.is_finite() {
        return quorate_promql::parse::format_number(value);
    }
    let text = format!("{value:e}");
    let (mantissa, exponent) = text.split_once('e').unwrap_or((&text, "0"));
    let exponent: i32 = exponent.parse().unwrap_or_default();
    let sign = if exponent < 0 { '-' } else { '+' };
    format!("{mantissa}e{sign}{:02}", exponent.abs())
}
