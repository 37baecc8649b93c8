/* The only C++ in the program: cctz has no C interface. */
#include "base/time_zone.h"

#include <algorithm>
#include <cctz/time_zone.h>
#include <cstdlib>
#include <cstring>
#include <fstream>
#include <map>
#include <mutex>
#include <set>
#include <sys/stat.h>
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

std::string path_of(const std::string &name) {
    const char *folder = std::getenv("TZDIR");
    if (folder == nullptr || folder[0] == '\0')
        folder = "/usr/share/zoneinfo";
    return folder + ("/" + name);
}

/* The last line of a zone's file is its rule for all times after the listed transitions, such as "WET0WEST,M3.5.0/1,M10.5.0". Version 1
 * of the format has none. */
std::string read_rule(const char *name) {
    std::ifstream file(path_of(name), std::ios::binary);
    const bool has_rule = file.ignore(sizeof "TZif" - 1).get() != '\0';
    std::string rule;
    for (std::string line; has_rule && std::getline(file, line);)
        rule = line;
    return rule;
}

/* Reads up to two digits. */
int read_number(const char *&text) {
    int number = 0;
    for (int i = 0; i < 2 && *text >= '0' && *text <= '9'; i++)
        number = 10 * number + (*text++ - '0');
    return number;
}

/* Reads a name and an optional offset, such as "<+0330>-3:30", as seconds east of UTC. */
int read_offset(const char *&text, int otherwise) {
    text += std::strcspn(text, *text == '<' ? ">" : "+-0123456789,");
    text += *text == '>';
    if (*text == ',')
        return otherwise;
    const int sign = *text == '-' ? 1 : -1;
    text += *text == '-' || *text == '+';
    int seconds = 3600 * read_number(text);
    for (int unit = 60; unit > 0 && *text == ':'; unit /= 60)
        seconds += unit * read_number(++text);
    return sign * seconds;
}

/* Compares the offset in the month after a change such as "M3.5.0/1", in a year that no file lists. */
bool has_offset_after(const cctz::time_zone &rules, const char *change, int offset) {
    if (*change != 'M') /* a day of the year, which zic uses for permanent summer time */
        return true;
    const cctz::civil_second later(2200, read_number(++change) + 1, 15);
    return rules.lookup(cctz::convert(later, rules)).offset == offset;
}

/* cctz 2.3 takes the future offsets from a file's last two transitions instead of from its rule. In a slim file, those can be from
 * before the zone adopted the rule. */
bool follows_rule(const cctz::time_zone &rules, const std::string &rule) {
    const size_t start = rule.find(','), end = rule.rfind(',');
    if (start == end) /* it has no summer time */
        return true;
    const char *text = rule.c_str();
    const int standard = read_offset(text, 0), summer = read_offset(text, standard + 3600);
    return has_offset_after(rules, &rule[start + 1], summer) &&
           has_offset_after(rules, &rule[end + 1], standard);
}

/* tzdata.zi has a line "Z NAME ..." for each zone, and "L TARGET NAME" for each link. */
std::set<std::string> read_names() {
    std::set<std::string> names;
    std::ifstream file(path_of("tzdata.zi"));
    for (std::string line; std::getline(file, line);) {
        if (line.rfind("Z ", 0) == 0)
            names.insert(line.substr(2, line.find(' ', 2) - 2));
        else if (line.rfind("L ", 0) == 0)
            names.insert(line.substr(line.rfind(' ') + 1));
    }
    return names;
}

} // namespace

bool time_zone_has_file(const char *name) {
    const std::string path = path_of(name);
    struct stat status;
    return is_zone_name(name) && stat(path.c_str(), &status) == 0 && S_ISREG(status.st_mode) &&
           access(path.c_str(), R_OK) == 0;
}

bool time_zone_is_unknown(const char *name) {
    if (std::strcmp(name, "UTC") == 0 || time_zone_has_file(name) || !time_zone_has_file("Etc/UTC"))
        return false;
    static const std::set<std::string> names = read_names();
    return names.count(name) == 0;
}

const time_zone *time_zone_load(const char *name) {
    static std::mutex mutex;
    static auto *const loaded = new std::map<std::string, time_zone>; /* outlives other threads */
    const std::lock_guard<std::mutex> lock(mutex);
    const auto found = loaded->find(name);
    if (found != loaded->end())
        return &found->second;
    /* cctz remembers each failure forever. Mistyped names would take memory, and data that is installed later would need a restart. */
    if (std::strcmp(name, "UTC") != 0 && !time_zone_has_file(name))
        return nullptr;
    time_zone zone;
    if (!cctz::load_time_zone(name, &zone.rules) || !follows_rule(zone.rules, read_rule(name)))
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

/* cctz also accepts spaces, fewer digits and leap seconds, so the form is checked first. */
bool time_parse_rfc3339(const char *text, size_t bytes, rfc3339_time *ret) {
    const std::string start = "0000-00-00T00:00:00";
    std::string time(text, text + bytes), form;
    for (char &c : time) {
        c = c == 't' ? 'T' : c == 'z' ? 'Z' : c;
        form += c >= '0' && c <= '9' ? '0' : c;
    }
    if (form.rfind(start, 0) != 0 || time[start.size() - 2] > '5')
        return false;
    const size_t digits_at = start.size() + (form.compare(start.size(), 2, ".0") == 0);
    const size_t zone_at = digits_at == start.size()
                               ? digits_at
                               : std::min(form.find_first_not_of('0', digits_at), bytes);
    const std::string zone = form.substr(zone_at),
                      fraction = time.substr(digits_at, zone_at - digits_at);
    cctz::time_point<cctz::seconds> at;
    if ((!zone.empty() && zone != "Z" && zone != "+00:00" && zone != "-00:00") ||
        !cctz::parse(zone.empty() ? "%Y-%m-%dT%H:%M:%S" : "%Y-%m-%dT%H:%M:%S%Ez",
                     time.erase(start.size(), zone_at - start.size()), cctz::utc_time_zone(), &at))
        return false;
    *ret = {at.time_since_epoch().count(), std::stoi((fraction + "000000000").substr(0, 9)),
            fraction.size(), !zone.empty()};
    return true;
}
