# Runs in the pod. /backups is the plan's directory in the claim `backups`.
while true; do
    tar -czf "/backups/$(date +%F-%H%M).tar.gz" -C /data .
    ls -t /backups/*.tar.gz | tail -n "+$((COPIES + 1))" | xargs -r rm
    sleep "${HOURS}h"
done
