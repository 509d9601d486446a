//! Tests of changes that depend on the leader's state: changes of single rule groups, and changes that require a given
//! revision.

use quorate_alerting::rules::RuleGroup;
use quorate_api::ApiError;
use quorate_proto::ErrorCode;
use quorate_ruler_api::{
    NotifySource, Precondition, RuleChange, RuleEdit, RulerRequest, RulerResponse, group_revision,
    namespace_revision,
};

use super::world::{CONFIG, Setting, World};
use crate::api::refuse_preconditions;
use crate::rows::Formats;

fn group(name: &str, threshold: u32) -> RuleGroup {
    super::group(&format!(
        "{{name: {name}, rules: [{{alert: A, expr: 'vector(0) > {threshold}'}}]}}"
    ))
}

fn change(edit: RuleEdit, revision: Option<u64>) -> RuleChange {
    RuleChange {
        namespace: "rules".to_owned(),
        edit,
        precondition: revision.map(Precondition::revision).unwrap_or_default(),
    }
}

async fn make(world: &World, changes: Vec<RuleChange>) -> Result<(), ErrorCode> {
    outcome(world.message("t", RulerRequest::ChangeRules(changes)).await)
}

fn outcome(response: Result<RulerResponse, ApiError>) -> Result<(), ErrorCode> {
    response.map(drop).map_err(|error| error.code)
}

async fn stored(world: &World) -> Vec<RuleGroup> {
    let Ok(RulerResponse::Rules(groups)) = world.message("t", RulerRequest::RuleGroups).await else {
        panic!("no rules")
    };
    groups.into_iter().map(|loaded| loaded.group).collect()
}

#[test]
fn deleting_a_group_keeps_one_that_is_added_meanwhile() {
    World::with(1, Setting::USUAL, async |world| {
        for node in 0..3 {
            make(
                world,
                vec![change(RuleEdit::Replace(vec![group("old", 1)]), None)],
            )
            .await
            .unwrap();
            let ruler = world.any_ruler(node);
            let deletion = change(RuleEdit::Delete("old".into()), None);
            let (deleted, added) = tokio::join!(
                ruler.change_rules("t".to_owned(), vec![deletion]),
                make(world, vec![change(RuleEdit::Put(group("new", 1)), None)])
            );
            assert_eq!((outcome(deleted), added), (Ok(()), Ok(())));
            assert_eq!(stored(world).await, [group("new", 1)]);
        }
    });
}

#[test]
fn of_two_changes_at_one_revision_only_the_first_is_made() {
    World::with(1, Setting::USUAL, async |world| {
        let put = |name, threshold, revision| change(RuleEdit::Put(group(name, threshold)), Some(revision));
        let conflict = Err(ErrorCode::Conflict);
        assert_eq!(make(world, vec![put("a", 1, 0)]).await, Ok(()));
        assert_eq!(make(world, vec![put("a", 2, 0)]).await, conflict);
        let of_group = group_revision(&group("a", 1));
        let of_namespace = namespace_revision(&[group("a", 1)]);
        assert_eq!(make(world, vec![put("b", 1, 0)]).await, Ok(()));
        let both = tokio::join!(
            make(world, vec![put("a", 2, of_group)]),
            make(world, vec![put("a", 3, of_group)])
        );
        assert_eq!(both, (Ok(()), conflict));
        let deletion = change(RuleEdit::Delete("a".into()), Some(of_group));
        assert_eq!(make(world, vec![put("c", 1, 0), deletion]).await, conflict);
        assert_eq!(
            make(world, vec![change(RuleEdit::Replace(Vec::new()), of_namespace)]).await,
            conflict
        );
        let groups = stored(world).await;
        assert_eq!(groups, [group("a", 2), group("b", 1)]);
        let deletion = change(RuleEdit::Replace(Vec::new()), namespace_revision(&groups));
        for _ in ["the first attempt", "one after a lost response"] {
            assert_eq!(make(world, vec![deletion.clone()]).await, Ok(()));
        }
        assert_eq!(stored(world).await, []);
    });
}

fn config(secret: &str) -> NotifySource {
    NotifySource {
        text: CONFIG.replace("phone.test", &format!("phone.test/{secret}")),
        templates: Vec::new(),
    }
}

async fn config_revision(world: &World) -> u64 {
    match world.message("t", RulerRequest::ConfigWithRevision).await {
        Ok(RulerResponse::ConfigWithRevision(_, Some(revision))) => revision,
        other => panic!("{other:?}"),
    }
}

#[test]
fn the_revision_of_a_configuration_follows_its_secrets_and_survives_the_leader() {
    World::with(1, Setting::USUAL, async |world| {
        let put = async |secret, revision| {
            let request = RulerRequest::PutConfigIf(config(secret), Precondition::revision(revision));
            outcome(world.message("t", request).await)
        };
        assert_eq!(put("first", config_revision(world).await).await, Ok(()));
        let first = config_revision(world).await;
        assert_eq!(put("first", first).await, Ok(()));
        world.kill_leader().await;
        assert_eq!(put("second", first).await, Ok(()));
        assert_eq!(put("third", first).await, Err(ErrorCode::Conflict));
        assert_eq!(put("third", 0).await, Err(ErrorCode::Conflict));
    });
}

#[test]
fn nothing_of_revisions_is_stored_or_promised_before_level_7() {
    let formats = Formats::Level6;
    World::with(
        1,
        Setting {
            formats,
            ..Setting::USUAL
        },
        async |world| {
            world
                .message("t", RulerRequest::PutConfig(config("first")))
                .await
                .unwrap();
            let without_nonce = quorate_ruler_api::config_revision(&config("first").text, &[], None);
            assert_eq!(config_revision(world).await, without_nonce);
        },
    );
    let delete = |revision| change(RuleEdit::Delete("a".into()), revision).into_request();
    assert!(refuse_preconditions(&delete(None)).is_ok());
    for request in [
        delete(Some(1)),
        RulerRequest::put_config(config(""), Precondition::revision(0)),
    ] {
        assert!(
            refuse_preconditions(&request)
                .unwrap_err()
                .message
                .contains("quorate cluster finalize")
        );
    }
}
