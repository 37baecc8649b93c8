#!/bin/bash
# Sets up a server with `nixie init --system`, fills it with what the examples name, and packs it into /run/scene.tar.
# It runs in the sandbox, with the previous release. The file `names` gets the values of the placeholders.
set -euo pipefail
[ "$(command -v nixie)" = /run/bin/nixie ] # elsewhere, it would delete an installation

payload='{"order": 61000, "customer": {"id": 123}, "country": "UK", "payment": {"bank": "north"}, "items": [{"sku": "A-17"}], "colour": 1}'
mapfile -t classes < <(grep -rhoP 'nixie .*\berror:\K[A-Z]\w+' "$CLIENT_TREE/docs" | sort -u)

name() { echo "$1=$2" >>names; }
enqueue() { nixie enqueue "$1" "$payload" --header tenant=acme --header x-debug=1 "${@:2}" | jq .id; }
fail() { nixie claim "$1" --wait 20 | nixie fail "$1" - --class "$2" --error 'card declined' "${@:3}"; }

nixie init --system
systemctl stop nixie
rm /usr/{,local/}bin/nixie /var/lib/nixie/*
mkdir -p /etc/nixie/secrets /backup .config/{nixie,fish/completions}
touch /var/lib/nixie/initialized
printf '%s\n' 'segment-bytes = 256K' 'payload-max = 64K' 'secrets-dir = /etc/nixie/secrets' >>/etc/nixie/nixie.conf
for secret in shop-db rabbit client kafka-password; do echo secret >/etc/nixie/secrets/$secret; done
echo 'Endpoint=sb://shop.servicebus.windows.net/;SharedAccessKeyName=nixie;SharedAccessKey=c2VjcmV0' >/etc/nixie/secrets/bus
NIXIE_DEFAULT_PROTECT=false systemctl start nixie # so that no failure waits for its retry
export NIXIE_TOKEN_FILE=/etc/nixie/token

nixie vhost put shop
for queue in orders emails celery default emails-test //shop/billing; do
    first=$(enqueue $queue --message-id order-1017)
    fail $queue Timeout --retry-after 0
    fail $queue Timeout --retry-after 0
    fail $queue Timeout --permanent
    for i in 0 1 2; do name "${queue//[^a-z]/}_$((42 + i))" $((first + i)); done
    for _ in "${classes[@]}"; do echo "$payload"; done | nixie enqueue $queue --lines --header tenant=acme --header x-debug=1
    mapfile -t claims < <(nixie claim $queue --count ${#classes[@]})
    for i in "${!classes[@]}"; do nixie fail $queue - --class "${classes[i]}" --error 'card declined' --permanent <<<"${claims[i]}"; done
done
nixie groups orders error:Timeout | jq -rs '.[0].key' >cause
name reminders_42 "$(enqueue reminders --delay 1d --uid reminder-17)"
for queue in reports urls images metrics old emails-slow emails.dead orders.dlq poison welcome billing; do
    echo '{}' | nixie queues $queue --put -
done
nixie queues metrics --set objectives.dead_share=0.01
nixie queues reports --set 'schedules=[{"name": "nightly", "cron": "0 0 29 2 *"}]'
nixie dump emails >queues.yaml
nixie dump --rabbitmq >definitions.json
nixie export emails --to emails.ndjson
cp emails.ndjson welcome.ndjson
nixie backup /backup/nixie
nixie backup - >nixie.tar
systemctl stop nixie

openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=nixie \
    -addext subjectAltName=DNS:localhost,DNS:db,IP:127.0.0.1 -keyout privkey.pem -out fullchain.pem
cp fullchain.pem privkey.pem /etc/nixie
cp /etc/nixie/token .
cp token .config/nixie
echo "$payload" | tee cat.png urls.txt clicks.ndjson corrected.json rabbit.password
grep -rhzoP '(?s)CREATE TABLE nixie_outbox.*?GRANT.*?;' "$CLIENT_TREE/docs/sources" | tr -d '\0' >outbox.sql
echo '{"UserConfig": {"Namespaces": [{"Name": "shop", "Queues": [{"Name": "intake"}]}]}}' >Config.json
mkdir queues
echo '{"Attributes": {"QueueArn": "arn:aws:sqs:eu-west-1:111122223333:imported", "VisibilityTimeout": "30"}}' >queues/imported.json
echo 'import os; os.execlp("nixie", "nixie", "work", os.environ["QUEUE"], "true")' >worker.py
printf '#!/bin/sh\ncat >/dev/null\n' >send-mail
chmod +x send-mail
tar -cf /run/scene.tar /etc/{nixie,passwd,group} /var/lib/nixie /backup /home/user
