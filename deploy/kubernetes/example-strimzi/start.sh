# Run by the agent. The binary is copied because image volumes are mounted noexec before Kubernetes 1.36.
set -e
cp -f /mnt/walbridge/usr/bin/walbridge /mnt/walbridge-run/
exec /mnt/walbridge-run/walbridge serve --config /mnt/walbridge-config/walbridge.yaml
