#!/bin/bash
# The programs of the sandbox, selected by the name of the link. They refuse to run elsewhere.
set -eu
[ "${0%/*}" = /run/bin ]

# serve UNIT OPTION...: returns when the server listens
serve() {
    local unit=/run/$1
    shift
    exec 3< <(exec "$SERVER" serve "$@" </dev/null 2>>"$unit.log")
    echo $! >"$unit.pid"
    read -r -u 3 || { cat "$unit.log" >&2 && return 1; }
    cat <&3 &>/dev/null &
}

is_running() {
    [ -e "/run/$1.pid" ] && kill -0 "$(<"/run/$1.pid")" 2>/dev/null
}

# control ACTION UNIT
control() {
    local options=(--config /etc/nixie/nixie.conf)
    unset NIXIE_TOKEN_FILE
    case $2 in
    nixie) ;;
    nixie@*) mkdir -p /var/lib/nixie-shards && options=(--config "/etc/nixie/shards/${2#*@}.conf" --data "/var/lib/nixie-shards/${2#*@}") ;;
    *) return ;;
    esac
    case $1 in
    start | restart | enable) is_running "$2" || serve "$2" "${options[@]}" ;;
    reload) "$SERVER" serve "${options[@]}" --check >/dev/null && kill -HUP "$(<"/run/$2.pid")" ;;
    stop)
        ! is_running "$2" || kill "$(<"/run/$2.pid")"
        while is_running "$2"; do sleep 0.01; done
        ;;
    esac
}

# The database `shop` on the host `db`, with the manual's outbox table.
start_postgres() {
    local programs as_owner=(setpriv --reuid=nobody --regid=nogroup --clear-groups env --chdir=/)
    programs=$(printf '%s\n' /usr/lib/postgresql/*/bin | tail -n 1)
    install -d -o nobody /run/postgresql
    "${as_owner[@]}" "$programs/initdb" /run/postgresql/data --username postgres --auth trust --no-sync
    install -o nobody -m 600 fullchain.pem privkey.pem /run/postgresql/data
    "${as_owner[@]}" "$programs/pg_ctl" start -D /run/postgresql/data -l /run/postgresql/log -t 600 \
        -o '--ssl=on --ssl_cert_file=fullchain.pem --ssl_key_file=privkey.pem'
    psql -U postgres -c 'CREATE USER nixie' -c 'CREATE DATABASE shop'
    psql -U postgres shop -c 'CREATE TABLE orders (id integer)' -c "$1"
}

case "${0##*/} $* " in
start-postgres\ *) start_postgres "$1" ;;
sudo\ -u\ *) exec env -u NIXIE_TOKEN_FILE "${@:3}" ;;
sudo\ *) exec env -u NIXIE_TOKEN_FILE "$@" ;;
systemctl\ *) for unit in "${@:2}"; do control "$1" "${unit%.service}"; done ;;
nixie\ serve\ *--check\ * | nixie\ serve\ *--help\ *) exec "$SERVER" "$@" ;;
nixie\ serve\ *) serve "manual$$" "${@:2}" ;;
nixie\ init\ * | nixie\ restore\ * | nixie\ log\ *) exec "$SERVER" "$@" ;;
nixie\ source\ add\ *) # 424 means that the server has accepted the definition, and cannot reach the broker
    "$CLIENT" "$@" 2>/run/error || grep -q "(${UNREACHABLE-none})" /run/error || { cat /run/error >&2 && exit 1; } ;;
nixie\ *) exec "$CLIENT" "$@" ;;
esac
