<domain type='kvm'>
  <name>db</name>
  <memory unit='MiB'>32</memory>
  <os><type arch='x86_64' machine='q35'>hvm</type></os>
  <features><acpi/></features>
  <cpu mode='host-passthrough'/>
  <devices>
    <disk type='file'>
      <driver type='qcow2' discard='unmap'/><source file='/var/lib/libvirt/images/db.qcow2'/><target dev='vda'/>
      <address type='pci' bus='2' slot='0'/>
    </disk>
    <interface type='bridge'><source bridge='br0'/><model type='virtio'/><rom enabled='no'/></interface>
    <controller type='usb' model='none'/>
    <memballoon model='none'/>
  </devices>
</domain>
