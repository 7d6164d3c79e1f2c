# Runs in the root of a new system, which then enforces the profiles of its packages.
systemctl enable apparmor.service
