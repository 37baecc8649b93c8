/* The only C++ in the program: cctz has no C interface. */
#include "base/time_zone.h"

#include <cctz/time_zone.h>
#include <cstdlib>
#include <cstring>
#include <map>
#include <mutex>
#include <unistd.h>

struct time_zone {
    cctz::time_zone rules;
};

namespace {

/* cctz also takes paths and "localtime", whose meaning differs between the nodes of a cluster. */
bool is_zone_name(const char *name) {
    const char *const allowed =
        "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_+-/";
    return name[0] >= 'A' && name[0] <= 'Z' && name[std::strspn(name, allowed)] == '\0' &&
           std::strstr(name, "//") == nullptr;
}

/* cctz remembers each failure forever. Mistyped names would take memory, and data that is installed later would need a restart. */
bool has_data(const std::string &name) {
    const char *folder = std::getenv("TZDIR");
    if (folder == nullptr || folder[0] == '\0')
        folder = "/usr/share/zoneinfo";
    return name == "UTC" || access((folder + ("/" + name)).c_str(), R_OK) == 0;
}

} // namespace

const time_zone *time_zone_load(const char *name) {
    static std::mutex mutex;
    static auto *const loaded = new std::map<std::string, time_zone>; /* outlives other threads */
    const std::lock_guard<std::mutex> lock(mutex);
    const auto found = loaded->find(name);
    if (found != loaded->end())
        return &found->second;
    time_zone zone;
    if (!is_zone_name(name) || !has_data(name) || !cctz::load_time_zone(name, &zone.rules))
        return nullptr;
    return &loaded->emplace(name, zone).first->second;
}

zone_period time_zone_period(const time_zone *zone, int64_t instant) {
    const cctz::time_point<cctz::seconds> at{cctz::seconds(instant)};
    zone_period period = {zone->rules.lookup(at).offset, INT64_MAX};
    cctz::time_zone::civil_transition next;
    if (zone->rules.next_transition(at, &next))
        period.ends_at = (next.from - cctz::civil_second()) - period.offset;
    return period;
}

int64_t time_zone_first_instant(const time_zone *zone, int64_t local) {
    return cctz::convert(cctz::civil_second() + local, zone->rules).time_since_epoch().count();
}
