#include "app/leadership.h"

#include "base/clock.h"

#include "check.h"

static void a_lost_role_is_requested_again_after_five_minutes(void) {
    struct leadership l = {.is_preferred = true};
    leadership_lost(&l, 1000, false);
    CHECK_EQ(l.requests_at, 301000);
}

static void a_manual_hand_over_is_final(void) {
    struct leadership l = {.is_preferred = true};
    leadership_lost(&l, 1000, true);
    leadership_lost(&l, 1200, false); /* the restart as a standby */
    CHECK_EQ(l.requests_at, TIME_NEVER);
}

int main(void) {
    RUN(a_lost_role_is_requested_again_after_five_minutes);
    RUN(a_manual_hand_over_is_final);
    return check_done();
}
