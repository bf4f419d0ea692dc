<domain>
  <metadata>
    <weirdisks:disk-identities xmlns:weirdisks="https://github.com/weirstor/weir/disks">[{"id":"aaaaaaaaaaaa","name":"vda","sources":["/vm/top","/vm/base"],"copied_as":"vda"},{"id":"bbbbbbbbbbbb","name":"vdb","serial":"data","sources":["rbd:vms/data"],"decrypted":true},{"id":"cccccccccccc","sources":["pool:default/old"]}]</weirdisks:disk-identities>
  </metadata>
</domain>
