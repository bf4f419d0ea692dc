name: shop
on: kvm1
networks: {VLAN20: br20, DMZ: br30}
objective: 15m
drill: {at: "02:00", on: [mon, thu], zone: UTC}
steps:
  - - {group: gw1/dc1, check: [agent, "port 10.0.20.5:389"]}
  - - {group: gw1/db, check: ["run pg_isready -q"], within: 10m}
  - - {group: gw1/web1, cpus: 2, check: ["hook smoke"]}
    - {group: gw1/wiki, on: kvm2, memory: 2G, wait: 30s, optional: true}
