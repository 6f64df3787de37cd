# Ostraka configuration. See `man ostraka-server` for all settings.
# After a change, run: systemctl daemon-reload && systemctl restart ostraka

# Each drive is a directory, normally the mount point of one disk. The erasure profile determines
# how many drives can fail. With four drives, data survives the loss of two.
#
# The default drives share one disk. They are fine for evaluation, but do not protect against disk
# failure. For production, list your disks here before you store data, for example "/mnt/d{1...4}".
# If the service has already run, add "new-store: true" for its first start on the new disks.
drives: ["/var/lib/ostraka/d{1...4}"]

# The S3 listen address. 127.0.0.1 accepts only local clients; ":9000" listens on all interfaces.
address: 127.0.0.1:9000

#tls-cert: /etc/ostraka/cert.pem
#tls-key: /etc/ostraka/key.pem
#access-log: /var/log/ostraka/access.log
#audit-log: /var/log/ostraka/audit.log
