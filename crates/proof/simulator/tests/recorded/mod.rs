//! The planted bugs, each with a seed and the check that finds it. `--example hunt` says which
//! other seeds do.

use simulator::{Assertions, Mutant, Options, Plan};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const SECOND: u64 = 1_000_000_000;

const PLAN: Plan = Plan { safety: 30 * SECOND, liveness: 15 * SECOND, settle: 30 * SECOND };

pub(crate) fn world_of(mutant: Mutant) -> Options {
    let assertions = Assertions::Off;
    Options { plan: PLAN, mutant: Some(mutant), assertions, ..Options::default() }
}

/// Gives all of them to another macro.
macro_rules! recorded {
    ($with:ident) => {
        $with! {
            fn a_member_that_forgets_changes_of_membership_is_caught() =
                Mutant::TableForgotten, 2, "healed members converge";
            fn voters_given_up_too_early_are_caught() =
                Mutant::Core(Bug::VotesGivenUp), 12, "members change as acknowledged";
            fn groups_that_stay_below_the_replication_factor_are_caught() =
                Mutant::Core(Bug::PlacementNotGrown), 0, "healed members converge";
            fn a_copy_that_counts_towards_the_quorum_is_caught() =
                Mutant::Core(Bug::CopyCountsForQuorum), 1, AGREE;
            fn a_copy_that_answers_before_it_has_applied_is_caught() =
                Mutant::Core(Bug::CopyAnswersEarly), 1, SERIALIZABLE;
            fn founders_that_vote_in_later_groups_are_caught() =
                Mutant::Core(Bug::FoundersVote), 1, "healed members converge";
            fn a_correction_before_all_know_it_is_caught() = Mutant::CorrectedAtOnce, 0, AGREE;
            fn a_disk_that_syncs_too_late_is_caught() = Mutant::NoSync, 0, KEPT;
            fn clocks_beyond_their_bound_are_caught() = Mutant::ClocksBeyondBound, 0, LINEARIZABLE;
            fn reads_without_a_barrier_are_caught() = Mutant::ReadWithoutBarrier, 0, LINEARIZABLE;
            fn a_diverging_member_is_caught() = Mutant::DivergingMember, 0, AGREE;
            fn a_watcher_that_resumes_late_is_caught() =
                Mutant::WatchResumesLate, 0, "watchers are told everything once, in order";
            fn an_old_build_that_claims_to_be_a_new_one_is_caught() =
                Mutant::OldBuildLies, 0, "a member is handed nothing beyond its build";
            fn writing_what_an_old_build_does_not_understand_is_caught() =
                Mutant::GateIgnored, 0, "nothing is written before all understand it";
            fn a_lease_clock_that_goes_on_by_the_leader_s_own_is_caught() =
                Mutant::LeaseClockFromOwn, 0, LEASES;
            fn a_lease_clock_that_every_leader_restarts_is_caught() =
                Mutant::LeaseClockFromZero, 3, LEASES;
            fn a_renewal_that_revives_a_lease_is_caught() = Mutant::RenewalRevives, 0, LEASES;
            fn a_lock_without_a_fence_is_caught() =
                Mutant::FenceForgotten, 0, "a fenced lock loses no update";
            fn a_member_that_comes_back_without_its_disk_is_caught() =
                Mutant::EmptyDiskReturns, 0, KEPT;
            fn an_answer_before_every_group_has_adopted_a_change_is_caught() =
                Mutant::AnsweredBeforeAdoption, 0, "members change as acknowledged";
            fn a_nested_transaction_that_is_not_checked_is_caught() =
                Mutant::NestedUnchecked, 0, PERMISSIONS;
            fn a_read_that_is_not_checked_is_caught() = Mutant::ReadUnchecked, 0, PERMISSIONS;
            fn a_request_sent_again_under_a_new_number_is_caught() =
                Mutant::RetryUnderNewNumber, 0, ONCE;
            fn a_time_sampled_before_the_queue_is_drained_is_caught() =
                Mutant::SampledBeforeDrain, 3, "revisions order operations";
            fn a_vote_told_before_it_is_durable_is_caught() =
                Mutant::Core(Bug::VoteBeforeSync), 4, "one vote a term";
            fn a_lease_kept_while_leadership_is_handed_over_is_caught() =
                Mutant::Core(Bug::LeaseKeptInTransfer), 0, "revisions order operations";
            fn a_lease_longer_than_its_promise_is_caught() =
                Mutant::Core(Bug::LeaseTooLong), 2, LINEARIZABLE;
            fn a_read_before_an_entry_of_the_own_term_is_caught() =
                Mutant::Core(Bug::ReadBeforeOwnTerm), 0, LINEARIZABLE;
            fn an_expired_request_without_an_answer_is_caught() =
                Mutant::Core(Bug::ExpiryUnanswered), 0, "a healed cluster moves and answers";
            fn the_lease_clock_of_an_earlier_leadership_is_caught() =
                Mutant::Core(Bug::DeposedTick), 2, LEASES;
            fn a_lease_without_slack_is_caught() = Mutant::Core(Bug::SlackRemoved), 0, LEASES;
            fn an_applied_position_apart_from_its_data_is_caught() =
                Mutant::Core(Bug::AppliedApart), 0, "a read shows the state of its revision";
            fn a_snapshot_without_leases_is_caught() =
                Mutant::Core(Bug::LeasesNotInSnapshot), 0, AGREE;
            fn forgotten_duplicates_are_caught() = Mutant::Core(Bug::DuplicatesForgotten), 0, ONCE;
            fn a_write_that_was_superseded_and_counts_is_caught() =
                Mutant::Core(Bug::StaleWriteCounts), 4, KEPT;
            fn damage_that_is_not_marked_is_caught() = Mutant::Core(Bug::DamageUnmarked), 0, KEPT;
            fn a_lease_counted_from_the_reply_is_caught() =
                Mutant::Core(Bug::LeaseFromReply), 0, LINEARIZABLE;
            fn a_promise_that_a_restart_forgets_is_caught() =
                Mutant::Core(Bug::PromiseForgotten), 0, LINEARIZABLE;
            fn a_vote_that_does_not_put_the_own_candidacy_off_is_caught() =
                Mutant::Core(Bug::VoteKeepsTimer), 0, "who gives a vote waits";
            fn an_older_term_committed_by_count_is_caught() =
                Mutant::Core(Bug::OlderTermCounts), 3, AGREE;
            fn a_nested_comparison_that_is_not_made_is_caught() =
                Mutant::Core(Bug::NestedUncompared), 0, "counters count and transfers keep the sum";
            fn a_batch_acknowledged_before_it_is_committed_is_caught() =
                Mutant::AcknowledgedEarly, 0, RECORDS;
            fn producers_that_a_restart_forgets_are_caught() =
                Mutant::Core(Bug::ProducersForgotten), 0, RECORDS;
            fn sequence_numbers_that_are_not_compared_are_caught() =
                Mutant::Core(Bug::SequenceUnchecked), 0, RECORDS;
            fn a_partition_that_takes_records_after_it_has_moved_is_caught() =
                Mutant::Core(Bug::PartitionLeftOpen), 8, RECORDS;
            fn a_partition_that_moves_without_its_producers_is_caught() =
                Mutant::Core(Bug::ProducersLeftBehind), 0, "a producer can repeat its oldest batch";
            fn records_deleted_unasked_are_caught() = Mutant::Core(Bug::TrimTooFar), 0, RECORDS;
            fn a_replaced_producer_that_counts_is_caught() =
                Mutant::Core(Bug::OldInstanceCounts), 0, RECORDS;
            fn an_outcome_told_before_it_is_recorded_is_caught() =
                Mutant::Core(Bug::OutcomeNotKept), 12, RECORDS;
            fn a_coordinator_without_records_is_caught() =
                Mutant::Core(Bug::RecordsNotLoaded), 0, RECORDS;
            fn a_commit_sent_again_as_another_is_caught() =
                Mutant::Core(Bug::CommitRepeated), 0, SERIALIZABLE;
            fn a_decision_forgotten_too_early_is_caught() =
                Mutant::Core(Bug::DecisionForgotten), 22, INDEX;
            fn spans_that_are_not_checked_are_caught() =
                Mutant::Core(Bug::SpansUnchecked), 0, SUM;
            fn a_check_that_misses_the_next_commit_is_caught() =
                Mutant::Core(Bug::NextCommitUnchecked), 0, SUM;
            fn a_commit_that_changes_snapshots_is_caught() =
                Mutant::Core(Bug::CommitIntoSnapshots), 0, SUM;
            fn versions_removed_while_they_are_read_are_caught() =
                Mutant::Core(Bug::HorizonIgnored), 0, "a snapshot does not change";
            fn reads_that_count_from_a_later_snapshot_are_caught() =
                Mutant::Core(Bug::ReadsRenewed), 0, SUM;
            fn a_group_that_learns_of_a_commit_and_keeps_its_clock_is_caught() =
                Mutant::Core(Bug::ResolvedWithoutClock), 0,
                "a snapshot holds what was committed";
            fn a_member_that_left_and_still_votes_is_caught() =
                Mutant::Core(Bug::LeaverVotes), 10, KEPT;
            fn a_copy_that_is_read_however_old_is_caught() =
                Mutant::Core(Bug::CopyReadOld), 1, "a snapshot holds what was committed";
            fn a_fetched_row_that_outlives_its_view_is_caught() =
                Mutant::Core(Bug::FetchedRowOutlivesView), 0, "a snapshot does not change";
            fn a_decision_without_those_before_it_is_caught() =
                Mutant::Core(Bug::PendingUnread), 0, "what is counted is counted once";
            fn a_watched_key_that_is_not_compared_is_caught() =
                Mutant::Core(Bug::WatchIgnored), 0, "what is counted is counted once";
            fn an_element_that_leaves_with_its_blocked_client_is_caught() =
                Mutant::Core(Bug::HandoverDropped), 0, "a blocked client's element is not lost";
            fn bytes_of_an_overwritten_key_that_still_count_are_caught() =
                Mutant::Core(Bug::OverwrittenKeyCounts), 0, "counted bytes equal a recount";
            fn bytes_that_a_moving_range_forgets_are_caught() =
                Mutant::Core(Bug::MovedBytesForgotten), 0, "counted bytes equal a recount";
            fn an_evicted_key_without_a_deadline_is_caught() =
                Mutant::Core(Bug::LastingKeyEvicted), 0, "only what the policy allows is evicted";
            fn a_signal_that_is_lost_with_a_task_s_time_is_caught() =
                Mutant::Core(Bug::BufferedLost), 0, "a workflow has each signal once";
            fn a_date_that_follows_one_clock_is_caught() =
                Mutant::Core(Bug::OneClockFollowed), 0, "no timer fires early";
            fn a_removal_forgotten_before_its_value_arrives_is_caught() =
                Mutant::Core(Bug::ForgetAhead), 0, "a removed value stays removed";
            fn a_sum_that_goes_on_after_its_reset_is_caught() =
                Mutant::Core(Bug::ContinueSum), 0, "increments add up";
            fn a_reset_sum_forgotten_too_early_is_caught() =
                Mutant::Core(Bug::EarlyEnd), 0, "increments add up";
            fn a_log_sent_in_another_order_is_caught() =
                Mutant::Core(Bug::AnyOrder), 0, "causes are merged before their effects";
            fn a_comparison_that_adopts_a_later_vector_is_caught() =
                Mutant::Core(Bug::LateVector), 0, "a removed value stays removed";
            fn a_comparison_that_forgets_how_far_it_has_come_is_caught() =
                Mutant::Core(Bug::ForgetLeaf), 0, "a removed value stays removed";
            fn a_comparison_without_the_remembered_removals_is_caught() =
                Mutant::Core(Bug::KeepMemory), 1, "a removed value stays removed";
            fn a_deadline_by_the_date_of_another_member_is_caught() =
                Mutant::Core(Bug::ForeignClock), 0, "no key expires early";
            fn an_extension_that_leaves_the_values_alone_is_caught() =
                Mutant::Core(Bug::BareTouch), 0, "a key outlasts a deadline that was extended";
            fn a_write_that_does_not_name_its_deadline_is_caught() =
                Mutant::Core(Bug::LostDeadline), 2, "a key keeps its deadline";
            fn an_origin_that_outlives_its_process_is_caught() =
                Mutant::Core(Bug::ReuseOrigin), 0, "a number names one change";
            fn a_write_acknowledged_before_its_sync_is_caught() =
                Mutant::Core(Bug::CountUnsynced), 0, "an acknowledged write is on w disks";
            fn a_change_shown_before_its_sync_is_caught() =
                Mutant::Core(Bug::SendUnsynced), 0, "a member shows only what it has synced";
            fn a_deletion_without_a_mark_is_caught() =
                Mutant::Core(Bug::BareDelete), 9, "a quorum view is linearizable";
            fn a_quorum_of_one_member_is_caught() =
                Mutant::Core(Bug::OneCopy), 0, "a quorum view is linearizable";
            fn a_change_of_members_before_a_quorum_has_caught_up_is_caught() =
                Mutant::Core(Bug::Unsettled), 2, "members change once a quorum has caught up";
            fn a_late_answer_of_a_removed_member_is_caught() =
                Mutant::Core(Bug::LateLeaver), 0, "changes come from members alone";
            fn an_edit_called_saved_before_its_sync_is_caught() =
                Mutant::Core(Bug::SavedBeforeSync), 0, "a saved edit stays";
            fn a_compaction_that_removes_unread_updates_is_caught() =
                Mutant::Core(Bug::UnreadFieldsRemoved), 0, "a saved edit stays";
            fn a_compaction_that_removes_its_result_is_caught() =
                Mutant::Core(Bug::OwnResultRemoved), 0, "a saved edit stays";
            fn a_compaction_that_drops_waiting_updates_is_caught() =
                Mutant::Core(Bug::WaitingUpdatesDropped), 0, "a saved edit stays";
            fn a_merged_update_that_is_not_passed_on_is_caught() =
                Mutant::Core(Bug::MergedNotPassedOn), 0, "an editor gets what its member has";
            fn a_later_completion_that_replaces_the_winner_is_caught() =
                Mutant::Core(Bug::LaterCompletionWins), 1,
                "each task contributes its first completion";
            fn attempts_that_share_a_file_are_caught() =
                Mutant::Core(Bug::AttemptsShareFile), 1,
                "each task contributes its first completion";
            fn a_completion_before_its_file_is_stored_is_caught() =
                Mutant::Core(Bug::CompletedBeforeStored), 1, "a job with sound commands completes";
            fn an_output_that_appears_before_its_parts_is_caught() =
                Mutant::Core(Bug::SuccessBeforeParts), 0, "an output appears whole";
            fn a_stage_that_starts_early_is_caught() =
                Mutant::Core(Bug::StageStartsEarly), 1, "an output equals a sequential run";
            fn a_driver_that_keeps_a_refused_decision_is_caught() =
                Mutant::Core(Bug::DriverKeepsRefusedState), 12, "a job ends";
            fn a_store_cleared_before_the_commit_is_recorded_is_caught() =
                Mutant::Core(Bug::StoreClearedBeforeCommit), 0,
                "a job with sound commands completes";
            fn a_condition_tested_only_at_the_start_is_caught() =
                Mutant::Core(Bug::ConditionAtOpen), 0, "operations on files are linearizable";
            fn a_commit_before_the_last_block_is_caught() =
                Mutant::Core(Bug::CommitBeforeLastBlock), 5, "a file has all its blocks";
            fn a_commit_of_an_expired_chunk_is_caught() =
                Mutant::Core(Bug::ExpiredChunkCommitted), 0, "a file has all its blocks";
            fn a_copy_without_a_reference_is_caught() =
                Mutant::Core(Bug::CopyUnreferenced), 0, "a file has all its blocks";
            fn an_abort_that_drops_a_completed_file_is_caught() =
                Mutant::Core(Bug::LateAbortDrops), 0, "a file has all its blocks";
            fn a_sweep_without_a_barrier_is_caught() =
                Mutant::Core(Bug::SweepWithoutBarrier), 1, "a file has all its blocks";
            fn ids_of_chunks_without_the_term_are_caught() =
                Mutant::Core(Bug::ChunkIdsWithoutTerm), 0,
                "a restored cluster repeats no id of a chunk";
            fn a_backup_that_opens_chunks_first_is_caught() =
                Mutant::Core(Bug::BackupChunksFirst), 0, "a file has all its blocks";
            fn an_expiry_that_trusts_its_scan_is_caught() =
                Mutant::Core(Bug::ExpiryUntested), 3, "a file expires only when it is due";
            fn a_full_disk_that_refuses_deletions_is_caught() =
                Mutant::Core(Bug::DeletionsRefused), 0, "a full disk takes what gives space back";
            fn a_shortage_that_never_ends_is_caught() = Mutant::Core(Bug::ShortageKept), 0, MOVES;
            fn a_full_disk_without_flushes_is_caught() = Mutant::Core(Bug::FullUnflushed), 0, MOVES;
            fn a_log_that_is_cut_before_a_copy_has_arrived_is_caught() =
                Mutant::Core(Bug::LackingDropped), 4,
                MOVES;
            fn a_copy_that_does_not_fit_is_caught() =
                Mutant::Core(Bug::CopyTooLarge), 0, "a copy leaves room on its disk";
            fn a_removal_that_leaves_one_copy_is_caught() =
                Mutant::Core(Bug::LastCopyLeft), 1, "a removal leaves a group two copies";
            fn a_founding_beside_a_silent_founder_is_caught() =
                Mutant::Core(Bug::FoundsBesideAbsent), 0, "no second cluster is founded";
            fn a_founding_that_outlives_its_first_founder_is_caught() =
                Mutant::Core(Bug::StaleFoundingAdopted), 0, "no second cluster is founded";
            fn the_replacement_of_a_running_member_is_caught() =
                Mutant::Core(Bug::RunningMemberReplaced), 0, "a running member is not replaced";
            fn producer_ids_that_a_restored_cluster_gives_again_are_caught() =
                Mutant::Core(Bug::RestoredIdsRepeated), 0,
                "a producer can repeat its oldest batch";
            fn terms_that_a_restored_cluster_has_again_are_caught() =
                Mutant::Core(Bug::RestoredTermsRepeated), 0,
                "clients follow the leaders of a restored cluster";
            fn rows_read_while_they_are_held_are_caught() =
                Mutant::Core(Bug::HeldRowsRead), 7, SUM;
            fn a_group_that_goes_on_with_rows_that_have_left_is_caught() =
                Mutant::Core(Bug::MovedRowsTaken), 3, SUM;
            fn a_move_without_the_last_changes_is_caught() =
                Mutant::Core(Bug::LastChangesLeft), 1, SERIALIZABLE;
            fn merges_that_undo_splits_are_caught() =
                Mutant::Core(Bug::MergesUndoSplits), 1, "ranges come to rest";
            fn a_write_that_passes_the_fence_of_its_slot_is_caught() =
                Mutant::Core(Bug::WritePassesFence), 0, "what is counted is counted once";
            fn a_read_that_ignores_the_fence_of_its_slot_is_caught() =
                Mutant::Core(Bug::ReadIgnoresFence), 0, "what is counted is counted once";
            fn slots_that_move_without_their_last_pass_are_caught() =
                Mutant::Core(Bug::LastPassSkipped), 0, "a range has one owner, and moves whole";
            fn slots_that_move_without_their_clock_are_caught() =
                Mutant::Core(Bug::RangeClockDropped), 0, "a range has one owner, and moves whole";
            fn stamps_that_restart_in_another_group_are_caught() =
                Mutant::Core(Bug::StampsRestart), 0, "a range has one owner, and moves whole";
            fn an_unsettled_write_that_follows_its_slot_is_caught() =
                Mutant::Core(Bug::UnsettledWriteFollows), 3, "what is counted is counted once";
            fn a_part_of_an_old_attempt_at_a_move_is_caught() =
                Mutant::Core(Bug::OldAttemptTaken), 0, "a range has one owner, and moves whole";
            fn a_source_that_deletes_its_slots_early_is_caught() =
                Mutant::Core(Bug::SourceDeletesEarly), 0, "a range has one owner, and moves whole";
            fn a_migration_without_its_check_is_caught() =
                Mutant::Core(Bug::MigrationUnchecked), 8, "what SQL acknowledges is there once";
            fn an_ingestion_that_a_restart_forgets_is_caught() =
                Mutant::Core(Bug::ClaimsForgotten), 1, AGREE;
            fn a_commit_below_the_lower_bound_is_caught() =
                Mutant::Core(Bug::EndedIdCommits), 2,
                "a reader below the lower bound misses no row";
            fn a_writer_that_passes_a_prepared_transaction_is_caught() =
                Mutant::Core(Bug::WriterPassesPledge), 1,
                "each wallet holds the sum of its entries";
            fn a_gap_after_the_first_copy_is_caught() =
                Mutant::Core(Bug::SlotBeginsLate), 0,
                "a subscriber gets each transaction once, whole and in order";
            fn changes_that_are_deleted_before_they_are_confirmed_are_caught() =
                Mutant::Core(Bug::UnconfirmedTrimmed), 2,
                "a subscriber gets each transaction once, whole and in order";
            fn row_locks_that_a_delegate_keeps_to_itself_are_caught() =
                Mutant::Core(Bug::RowLocksNotHandedOver), 0, "one writer holds a row at a time";
            fn a_commit_that_is_not_checked_again_is_caught() =
                Mutant::Core(Bug::CommitNotRechecked), 1, "without a fault, READ COMMITTED commits";
            fn a_function_that_misses_an_earlier_holder_is_caught() =
                Mutant::Core(Bug::EarlierHolderMissed), 0,
                "a closed round has the postings that were counted";
            fn shared_locks_without_marks_are_caught() = Mutant::Core(Bug::SharedLocksUnmarked), 44,
                "a closed round has the postings that were counted";
            fn an_outbox_that_decides_is_caught() = Mutant::Core(Bug::FirstGroupDecides), 0,
                "what SQL acknowledges is there once";
            fn a_home_that_ignores_a_prepared_schema_change_is_caught() =
                Mutant::Core(Bug::PreparedDefinitionIgnored), 0,
                "a session sees an acknowledged schema change";
            fn rows_that_leave_a_whole_database_are_caught() =
                Mutant::Core(Bug::WholeDatabaseSplit), 1, "what SQL acknowledges is there once";
            fn a_counter_at_the_old_home_is_caught() = Mutant::Core(Bug::OldHomeCounts), 3,
                "the numbers of a sequence follow real time";
            fn a_commit_that_a_gateway_resends_is_caught() = Mutant::Core(Bug::CommitResent), 1,
                "what SQL acknowledges is there once";
            fn a_checkpoint_without_the_role_is_caught() =
                Mutant::Core(Bug::CheckpointLacksRole), 0, "a session keeps its state";
            fn a_pinned_session_that_moves_is_caught() = Mutant::Core(Bug::PinnedSessionMoves), 0,
                "a session keeps its state";
            fn the_rest_of_a_lost_block_in_autocommit_is_caught() =
                Mutant::Core(Bug::FailedBlockAutocommits), 0,
                "what SQL acknowledges is there once";
            fn a_commit_without_a_stamp_is_caught() =
                Mutant::Core(Bug::CommitUnstamped), 6, ORDERED;
            fn a_stamp_from_before_the_commit_is_caught() =
                Mutant::Core(Bug::StampBeforeCommit), 0, ORDERED;
            fn a_commit_that_passes_the_next_stamp_is_caught() =
                Mutant::Core(Bug::CommitPassesStamp), 6, SEEN;
            fn a_counter_that_repeats_stamps_is_caught() =
                Mutant::Core(Bug::CounterRepeatsStamps), 0, SEEN;
            fn a_wide_snapshot_of_a_group_that_is_behind_is_caught() =
                Mutant::Core(Bug::WideSnapshotNotAdvanced), 0, SEEN;
            fn a_narrow_snapshot_that_ignores_a_prepared_part_is_caught() =
                Mutant::Core(Bug::NarrowIgnoresPrepared), 1, SEEN;
            fn a_narrow_snapshot_that_waits_for_a_prepared_part_is_caught() =
                Mutant::Core(Bug::NarrowKeepsTimestamp), 2, SEEN;
            fn a_narrow_snapshot_of_two_groups_is_caught() =
                Mutant::Core(Bug::NarrowReadsTwoGroups), 0, SEEN;
            fn a_dormant_session_that_misses_changes_is_caught() =
                Mutant::Core(Bug::DormantSessionMissesChanges), 0, "a session keeps its state";
            fn a_read_index_from_before_the_grant_is_caught() =
                Mutant::Core(Bug::IndexBeforeGrant), 0, "a write sees what was acknowledged";
            fn a_writer_that_ignores_the_mark_is_caught() =
                Mutant::Core(Bug::FeedMarkUnchecked), 0, CHAIN;
            fn a_copier_that_does_not_check_its_rows_is_caught() =
                Mutant::Core(Bug::FeedCopyUnchecked), 0, CHAIN;
            fn a_change_of_an_uncopied_row_is_caught() =
                Mutant::Core(Bug::UncopiedRowsSend), 0, CHAIN;
            fn a_mark_that_commits_before_its_records_is_caught() =
                Mutant::Core(Bug::FeedMarkCommitsApart), 3, CHAIN;
            fn a_delivery_that_counts_twice_is_caught() =
                Mutant::Core(Bug::DeliveryRepeated), 2, "a request is applied once";
            fn a_feed_that_skips_effects_is_caught() =
                Mutant::Core(Bug::FeedSkipsRows), 0, "effects take place once";
            fn a_group_read_before_it_is_ready_is_caught() =
                Mutant::Core(Bug::GroupsReadBehind), 1, SERIALIZABLE;
            fn a_view_at_the_clock_of_one_group_is_caught() =
                Mutant::Core(Bug::FirstClockRead), 0, "a snapshot holds what was committed";
            fn a_stale_reader_that_is_used_again_is_caught() =
                Mutant::Core(Bug::StaleReaderReused), 0, "a snapshot holds what was committed";
            fn a_release_before_all_hold_is_caught() =
                Mutant::Core(Bug::CutReleasedEarly), 0, "a cut is one instant";
            fn a_cut_beyond_its_hold_is_caught() =
                Mutant::Core(Bug::CutPastHold), 0, "a cut is one instant";
            fn a_cut_at_a_deposed_leader_is_caught() = Mutant::Core(Bug::CutLeaderUnconfirmed), 4,
                "a cut has what was committed before it";
            fn a_cut_without_a_new_group_is_caught() =
                Mutant::Core(Bug::CutGroupsUnchecked), 3, "a cut has all groups";
            fn an_uncommitted_entry_in_the_archive_is_caught() =
                Mutant::Core(Bug::UncommittedArchived), 0, "a backup holds only committed entries";
            fn a_manifest_before_its_pieces_is_caught() =
                Mutant::Core(Bug::ManifestBeforePieces), 0, "a manifest names only what exists";
            fn a_log_released_before_it_is_archived_is_caught() =
                Mutant::Core(Bug::UnarchivedLogReleased), 0, "logs are kept for the archive";
            fn refounding_before_replay_is_caught() =
                Mutant::Core(Bug::RefoundBeforeReplay), 0, "every kept cut can be restored";
            fn a_promotion_without_a_seal_is_caught() =
                Mutant::Core(Bug::SealOmitted), 0, "one standby is promoted";
            fn retention_that_deletes_a_needed_base_is_caught() =
                Mutant::Core(Bug::NeededBaseExpired), 0, "every kept cut can be restored";
        }
    };
}
