<domain type='kvm' xmlns:qemu='http://libvirt.org/schemas/domain/qemu/1.0'>
  <name>db</name>
  <uuid>4237C38C-0000-4000-8000-0123456789AB</uuid>
  <memory unit='KiB'>4194304</memory>
  <vcpu placement='static' current='4'>8</vcpu>
  <os>
    <type arch='x86_64' machine='pc-q35-7.2'>hvm</type>
    <loader readonly='yes' secure='yes' type='pflash'>/usr/share/OVMF/OVMF_CODE_4M.ms.fd</loader>
    <nvram>/var/lib/libvirt/qemu/nvram/db_VARS.fd</nvram>
  </os>
  <clock offset='localtime'/>
  <devices>
    <emulator>/usr/bin/qemu-system-x86_64</emulator>
    <disk type='file' device='cdrom'>
      <source file='/srv/tools.iso'/><target dev='sdc' bus='sata'/>
      <boot order='1'/>
    </disk>
    <disk type='block' device='disk'>
      <source dev='/dev/vg/db-data'/>
      <target dev='sda' bus='scsi'/>
      <blockio logical_block_size='4096' physical_block_size='4096'/>
    </disk>
    <disk type='file' device='disk'>
      <source file='/var/lib/libvirt/images/db-os.qcow2'/>
      <target dev='vda' bus='virtio'/>
      <serial>OS-1</serial>
      <boot order='2'/>
    </disk>
    <interface type='bridge'>
      <mac address='52:54:00:AA:BB:01'/>
      <source bridge='br0'/>
      <vlan><tag id='20'/></vlan>
      <model type='virtio-transitional'/>
      <script path='/etc/qemu-ifup'/>
    </interface>
    <tpm model='tpm-crb'/>
    <hostdev mode='subsystem' type='pci'/>
    <filesystem type='mount'><source dir='/srv'/></filesystem>
  </devices>
  <qemu:commandline><qemu:arg value='-snapshot'/></qemu:commandline>
</domain>
