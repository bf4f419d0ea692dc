# Runs in the appliance beside its services, and tells at the second serial port what is in force there: one line each, name=value.
until systemctl is-active -q weir-up; do sleep 1; done
pid=$(systemctl show -p MainPID --value weir-up)
sed -n 's/^\(NoNewPrivs\|Seccomp\|CapBnd\|Uid\):[[:space:]]*\([^[:space:]]*\).*/process.\1=\2/p' /proc/$pid/status
for unit in weir-up weir-gateway weir-provider; do
	echo "security.$unit=$(systemd-analyze security --no-pager $unit.service 2>/dev/null | sed -n 's/.*Overall exposure level for [^:]*: \([0-9.]*\) .*/\1/p')"
done
grep -hv '^#' /usr/lib/sysctl.d/6?-weir*.conf | while IFS='= ' read -r name value; do
	echo "sysctl.$name=$(tr '\t' ' ' <"/proc/sys/$(echo "$name" | tr . /)")"
	echo "wanted.$name=$value"
done
echo "watchdog.unit=$(systemctl show -p WatchdogUSec --value weir-up)"
echo "watchdog.machine=$(systemctl show -p RuntimeWatchdogUSec --value)"
echo "watchdog.device=$(cat /sys/class/watchdog/watchdog0/state 2>/dev/null)"
echo "journal.volatile=$(test -d /run/log/journal && ! test -d /var/log/journal && echo yes)"
echo "journal.max=$(journalctl -b -o cat | sed -n 's/^Runtime Journal.* max \([^,]*\),.*/\1/p' | tail -n 1)"
echo "disk.remembered=$(sed -n 's/^data=//p' /boot/weir/weir/boot.env)"
echo "disk.mounted=$(blkid -o value -s UUID "$(findmnt -n -o SOURCE /var/lib/weir)")"
echo "time=$(systemctl is-active systemd-timesyncd)"
echo "names=$(systemctl is-active systemd-resolved)"
echo "power=$(systemctl is-active systemd-logind)"
echo "failed=$(systemctl list-units --failed --no-legend --plain | cut -d' ' -f1 | tr '\n' ' ')"
echo "outside=$(setpriv --reuid weir --regid weir --clear-groups touch /usr/bin/x 2>/dev/null && echo writable)"
systemd-analyze
systemd-analyze blame --no-pager | head -n 30
systemctl kill -s STOP --kill-whom=main weir-up # it no longer tells the watchdog that it is alive
until [ "$(systemctl show -p NRestarts --value weir-up)" = 1 ] && systemctl is-active -q weir-up; do sleep 2; done
echo "watchdog.restarted=yes"
echo "inside has ended"
