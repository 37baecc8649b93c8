/* The engine's part of a redrive that waits for a deployment. */
#include "engine_rig.h"

static struct job_view job_after_a_tick(struct rig *rig, uint32_t number) {
    struct job_view job = {0};
    rig->now += 1000;
    for (int i = 0; i < 10; i++) {
        (void)engine_tick(rig->engine, rig->now);
        rig_commit(rig);
    }
    CHECK(engine_job(rig->engine, rig->now, number, &job) == OK);
    return job;
}

static void the_wait_is_durable(void) {
    const struct job_new job = {.kind = JOB_REDRIVE,
                                .queue = span_str("q"),
                                .stop_if_ppm = STOP_NEVER,
                                .when_deployed = true};
    struct rig rig;
    uint64_t ids[3];
    uint32_t number = 0;
    rig_begin(&rig);
    rig_die(&rig, &(struct rig_death){.queue = "q", .error = "boom", .version = "1"}, 3, ids);
    CHECK(engine_job_start(rig.engine, rig.now, &job, &number) == OK);
    rig_restart(&rig);
    CHECK_EQ(job_after_a_tick(&rig, number).state, JOB_WAITING);
    CHECK_EQ(job_after_a_tick(&rig, number).sent, 0);
    engine_deployment_report(rig.engine, rig.now, number, DEPLOYMENT_DONE, span_str("version 2"));
    rig_restart(&rig);
    CHECK(job_after_a_tick(&rig, number).when_deployed);
    CHECK_EQ(job_after_a_tick(&rig, number).sent, 3);
    rig_end(&rig);
}

int main(void) {
    RUN(the_wait_is_durable);
    return check_done();
}
