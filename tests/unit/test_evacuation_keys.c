/* Compaction leaves no live record in a segment that it drops. */
#include "damage_rig.h"
#include "engine/key_locks.h"

static struct rig rig;

static void the_key_states_of_every_queue_survive_compaction(void) {
    static const char *const queues[] = {"a", "b", "c"};
    const struct span state = s("state");
    damage_begin(&rig, 1);
    for (size_t i = 0; i < 3; i++) {
        declare(&rig, queues[i], NULL);
        CHECK(engine_key_state_put(rig.engine, rig.now, s(queues[i]), s("key"), &state) == OK);
    }
    CHECK(compact_past(&rig, log_end(rig.log)));
    rig_restart(&rig);
    for (size_t i = 0; i < 3; i++) {
        struct span stored;
        CHECK(engine_key_state(rig.engine, s(queues[i]), s("key"), &stored) &&
              span_equal(stored, state));
    }
    rig_end(&rig);
}

int main(void) {
    RUN(the_key_states_of_every_queue_survive_compaction);
    return check_done();
}
