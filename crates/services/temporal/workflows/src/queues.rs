//! Task queues: which worker gets which task, within the limits and breakers of a queue.

pub(crate) mod limit_memory;
pub(crate) mod limited_queues;
pub(crate) mod priority;
pub(crate) mod queue_limits;
pub(crate) mod task_queue;
