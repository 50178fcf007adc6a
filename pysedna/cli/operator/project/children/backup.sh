# Runs in the pod. /backups is the plan's directory in the claim `backups`.
while true; do
    rm -f /backups/*.partial
    tar -czf "/backups/$HOSTNAME.partial" -C /data .
    mv "/backups/$HOSTNAME.partial" "/backups/$(date +%F-%H%M).tar.gz"
    ls -t /backups/*.tar.gz | tail -n "+$((COPIES + 1))" | xargs -r rm
    sleep "${HOURS}h"
done
