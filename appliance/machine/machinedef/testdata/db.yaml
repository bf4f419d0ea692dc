cpus: 4
memory: 4G
firmware: uefi
os: windows
disks:
  - volume: db-os
  - volume: db-data
    bus: scsi
nics:
  - mac: 00-50-56-AA-BB-01
    network: VLAN20
