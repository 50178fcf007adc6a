#!/bin/bash -e
# The application of a Shop. Its web server only idles: the tests run `/books.sh query SQL` in that container.
export PGUSER=postgres PGPASSWORD=$POSTGRES_PASSWORD PGCONNECT_TIMEOUT=30

case $1 in
migrate) exec psql --command "$MIGRATION" ;;
query) exec psql --no-align --tuples-only --command "$2" ;;
*) trap exit TERM; sleep infinity & wait ;;
esac
