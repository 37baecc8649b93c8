# shellcheck shell=bash
# Shared by the scripts of `make dist`.

# unless_done STAMP INPUTS COMMAND...: runs the command, unless its last run succeeded with the same text as INPUTS
unless_done() {
    local stamp=$1 inputs=$2
    shift 2
    if [ ! -e "$stamp" ] || [ "$(<"$stamp")" != "$inputs" ]; then
        rm -f "$stamp"
        "$@"
        echo "$inputs" >"$stamp"
    fi
}

# source_of PACKAGE: NAME=VERSION of the source of an installed package
source_of() {
    dpkg-query --show --showformat '${source:Package}=${source:Version}' "$1"
}

# The Debian package and the static programs have the same flags, so that on x86 ccache compiles each file only once.
use_release_flags() {
    export DEB_BUILD_MAINT_OPTIONS=hardening=+all DEB_CFLAGS_APPEND=-g1 DEB_CXXFLAGS_APPEND=-g1 WERROR=true
}
