#!/bin/bash -e
# The entry point of the image `postgres:18`. Like the official one, it sets the password only when the volume is empty.
export PGDATA=/var/lib/postgresql/data
as_postgres=(setpriv --reuid postgres --regid postgres --init-groups)

install --directory --owner postgres --mode 700 $PGDATA /run/postgresql
if [ ! -s $PGDATA/PG_VERSION ]; then
    "${as_postgres[@]}" bash -c 'initdb --no-sync --auth scram-sha-256 --pwfile <(echo "$POSTGRES_PASSWORD")'
    echo 'host all all all scram-sha-256' >>$PGDATA/pg_hba.conf
fi
exec "${as_postgres[@]}" postgres -c listen_addresses='*'
