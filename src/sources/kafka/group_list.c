#include "sources/kafka/group_list.h"

#define REQUESTS_MAX 32 /* in flight */
/* librdkafka frees a request twice if it times out and the coordinator connects afterwards. With the longest timeout that it
 * accepts, kafka_client_await() fails first, and the client is closed. */
#define COORDINATOR_TIMEOUT_MS 3600000

/* The caller destroys the event, which owns the listings. */
static rd_kafka_event_t *list_groups(struct kafka_client *client,
                                     const rd_kafka_ConsumerGroupListing_t ***ret_groups,
                                     size_t *ret_count) {
    rd_kafka_queue_t *queue = rd_kafka_queue_new(client->rk);
    rd_kafka_ListConsumerGroups(client->rk, NULL, queue);
    rd_kafka_event_t *event = kafka_client_await(client, queue, "list the consumer groups");
    rd_kafka_queue_destroy(queue);
    *ret_count = 0;
    if (event != NULL && !rd_kafka_event_error(event))
        *ret_groups = rd_kafka_ListConsumerGroups_result_valid(event, ret_count);
    return event;
}

bool kafka_group_list_read(struct kafka_client *client, struct buf *groups, struct buf *idle,
                           bool *is_partial) {
    const rd_kafka_ConsumerGroupListing_t **listings = NULL;
    size_t count, errors = 1;
    rd_kafka_event_t *event = list_groups(client, &listings, &count);
    if (event == NULL)
        return false;
    for (size_t i = 0; i < count; i++) {
        const char *name = rd_kafka_ConsumerGroupListing_group_id(listings[i]);
        if (name[0] != '\0')
            buf_add(groups, name, strlen(name) + 1);
        if (idle != NULL &&
            rd_kafka_ConsumerGroupListing_state(listings[i]) == RD_KAFKA_CONSUMER_GROUP_STATE_EMPTY)
            buf_add(idle, name, strlen(name) + 1);
    }
    if (!rd_kafka_event_error(event))
        (void)rd_kafka_ListConsumerGroups_result_errors(event, &errors);
    *is_partial |= errors > 0;
    rd_kafka_event_destroy(event);
    return true;
}

/* The error of a broker that could not be reached, if any. */
static rd_kafka_resp_err_t find_connection_error(rd_kafka_event_t *listing) {
    if (rd_kafka_event_error(listing))
        return rd_kafka_event_error(listing);
    size_t count;
    const rd_kafka_error_t **errors = rd_kafka_ListConsumerGroups_result_errors(listing, &count);
    for (size_t i = 0; i < count; i++) {
        const rd_kafka_resp_err_t error = rd_kafka_error_code(errors[i]);
        if (error == RD_KAFKA_RESP_ERR__TIMED_OUT || error == RD_KAFKA_RESP_ERR__TRANSPORT)
            return error;
    }
    return RD_KAFKA_RESP_ERR_NO_ERROR;
}

bool kafka_group_is_active(struct kafka_client *client, const char *group, bool *ret_is_active) {
    const rd_kafka_ConsumerGroupListing_t **listings = NULL;
    size_t count;
    /* Unlike the listing, a request for metadata reports the cause of a failed connection at once. */
    const rd_kafka_metadata_t *metadata = kafka_client_metadata(client, NULL);
    if (metadata == NULL)
        return false;
    rd_kafka_metadata_destroy(metadata);
    rd_kafka_event_t *event = list_groups(client, &listings, &count);
    if (event == NULL)
        return false;
    *ret_is_active = false;
    for (size_t i = 0; i < count; i++)
        if (strcmp(rd_kafka_ConsumerGroupListing_group_id(listings[i]), group) == 0)
            *ret_is_active = rd_kafka_ConsumerGroupListing_state(listings[i]) ==
                             RD_KAFKA_CONSUMER_GROUP_STATE_STABLE;
    const rd_kafka_resp_err_t error = find_connection_error(event);
    rd_kafka_event_destroy(event);
    return *ret_is_active || !error || kafka_client_fail(client, "list the consumer groups", error);
}

static void request_offsets(struct kafka_client *client, const char *group,
                            rd_kafka_queue_t *queue) {
    char unused[8];
    rd_kafka_AdminOptions_t *options =
        rd_kafka_AdminOptions_new(client->rk, RD_KAFKA_ADMIN_OP_LISTCONSUMERGROUPOFFSETS);
    (void)rd_kafka_AdminOptions_set_request_timeout(options, COORDINATOR_TIMEOUT_MS, unused,
                                                    sizeof unused);
    rd_kafka_ListConsumerGroupOffsets_t *request =
        rd_kafka_ListConsumerGroupOffsets_new(group, NULL);
    rd_kafka_ListConsumerGroupOffsets(client->rk, &request, 1, options, queue);
    rd_kafka_ListConsumerGroupOffsets_destroy(request);
    rd_kafka_AdminOptions_destroy(options);
}

static struct kafka_group_offsets parse_offsets(rd_kafka_event_t *event) {
    struct kafka_group_offsets offsets = {.error = rd_kafka_event_error(event)};
    if (offsets.error)
        return offsets;
    size_t count = 0;
    const rd_kafka_group_result_t **results =
        rd_kafka_ListConsumerGroupOffsets_result_groups(event, &count);
    if (count == 0)
        return (struct kafka_group_offsets){.error = RD_KAFKA_RESP_ERR__BAD_MSG};
    offsets.group = rd_kafka_group_result_name(results[0]);
    offsets.error = rd_kafka_error_code(rd_kafka_group_result_error(results[0]));
    if (!offsets.error)
        offsets.committed = rd_kafka_group_result_partitions(results[0]);
    return offsets;
}

bool kafka_group_list_visit(struct kafka_client *client, struct span groups,
                            void (*visit)(void *arg, const struct kafka_group_offsets *offsets),
                            void *arg) {
    rd_kafka_queue_t *queue = rd_kafka_queue_new(client->rk);
    const char *action = "read a group's offsets";
    size_t at = 0, pending = 0;
    bool has_moved = false; /* a client keeps using the coordinator that it has found once */
    while (at < groups.n || pending > 0) {
        for (; at < groups.n && pending < REQUESTS_MAX; pending++) {
            const char *group = (const char *)groups.p + at;
            request_offsets(client, group, queue);
            at += strlen(group) + 1;
        }
        rd_kafka_event_t *event = kafka_client_await(client, queue, action);
        if (event == NULL)
            break;
        struct kafka_group_offsets offsets = parse_offsets(event);
        has_moved |= offsets.error == RD_KAFKA_RESP_ERR_NOT_COORDINATOR;
        visit(arg, &offsets);
        rd_kafka_event_destroy(event);
        pending--;
    }
    rd_kafka_queue_destroy(queue);
    return pending == 0 &&
           (!has_moved || kafka_client_fail(client, action, RD_KAFKA_RESP_ERR_NOT_COORDINATOR));
}

bool kafka_group_reads(const struct kafka_group_offsets *offsets, struct span topic) {
    const rd_kafka_topic_partition_list_t *list = offsets->committed;
    for (int i = 0; list != NULL && i < list->cnt; i++)
        if (list->elems[i].offset >= 0 && span_equal_str(topic, list->elems[i].topic))
            return true;
    return false;
}
