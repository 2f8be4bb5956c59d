//! Kafka's messages about client quotas and logins; see `messages`.

use super::fields::messages;

messages! {
    DescribeQuotasRequest {
        components: Vec<QuotaFilter> = ..,
        strict: bool = ..,
    }
    QuotaFilter {
        entity_type: String = ..,
        match_type: i8 = ..,
        name: Option<String> = ..,
    }
    DescribeQuotasResponse {
        throttle_time_ms: i32 = ..,
        error_code: i16 = ..,
        error_message: Option<String> = ..,
        entries: Option<Vec<DescribedQuota>> = ..,
    }
    DescribedQuota {
        entity: Vec<QuotaEntity> = ..,
        values: Vec<QuotaValue> = ..,
    }
    QuotaEntity {
        entity_type: String = ..,
        name: Option<String> = ..,
    }
    QuotaValue {
        key: String = ..,
        value: f64 = ..,
    }

    AlterQuotasRequest {
        entries: Vec<AlteredQuota> = ..,
        validate_only: bool = ..,
    }
    AlteredQuota {
        entity: Vec<QuotaEntity> = ..,
        changes: Vec<QuotaChange> = ..,
    }
    QuotaChange {
        key: String = ..,
        value: f64 = ..,
        remove: bool = ..,
    }
    AlterQuotasResponse {
        throttle_time_ms: i32 = ..,
        entries: Vec<QuotaError> = ..,
    }
    QuotaError {
        error_code: i16 = ..,
        error_message: Option<String> = ..,
        entity: Vec<QuotaEntity> = ..,
    }

    DescribeScramRequest {
        users: Option<Vec<UserName>> = ..,
    }
    UserName {
        name: String = ..,
    }
    DescribeScramResponse {
        throttle_time_ms: i32 = ..,
        error_code: i16 = ..,
        error_message: Option<String> = ..,
        results: Vec<ScramOfUser> = ..,
    }
    ScramOfUser {
        user: String = ..,
        error_code: i16 = ..,
        error_message: Option<String> = ..,
        credentials: Vec<ScramCredential> = ..,
    }
    ScramCredential {
        mechanism: i8 = ..,
        iterations: i32 = ..,
    }
}
