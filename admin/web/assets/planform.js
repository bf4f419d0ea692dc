// Applies the fields of the plan form to the plan in data-plan, and leaves the result in the field "plan" for forms.js to send.
"use strict";

(() => {
  function edited(form) {
    const plan = JSON.parse(form.dataset.plan), before = plan.machines ?? [];
    const { hypervisor, within_seconds } = plan.others ?? before.find((m) => !m.serve) ?? {};
    const othersStep = Number(form.querySelector("#others-step")?.value ?? plan.others?.step ?? 0);
    plan.others = othersStep ? { hypervisor, within_seconds, ...plan.others, step: othersStep } : undefined;
    plan.machines = [];
    plan.exclude = [];
    for (const row of form.querySelectorAll("[data-machine]")) {
      const group = row.dataset.machine;
      applyRow(plan, row, before.find((m) => m.group === group) ?? { group, hypervisor, within_seconds });
    }
    plan.networks = {};
    for (const field of form.querySelectorAll("[data-network]")) {
      if (field.value.trim()) plan.networks[field.dataset.network] = field.value.trim();
    }
    return plan;
  }

  // applyRow names a machine in the plan, unless it is one of all other machines and needs no setting of its own.
  function applyRow(plan, row, machine) {
    const step = row.querySelector(".step").value, start = row.querySelector(".start")?.value ?? "serve", agent = row.querySelector(".agent");
    if (step === "exclude") return plan.exclude.push(machine.group);
    if (start === "serve") return step && plan.machines.push({ ...machine, step: Number(step), serve: true });
    const unchanged = start === (machine.start ?? "") && agent.checked === agent.defaultChecked;
    if (step === "" && (!plan.others || !row.querySelector("[data-member]") || unchanged)) return;
    const checks = (machine.checks ?? []).filter((c) => c.kind !== "agent" || agent.checked);
    if (agent.checked && !agent.defaultChecked) checks.unshift({ kind: "agent" });
    plan.machines.push({ ...machine, step: Number(step) || plan.others.step, start: start || undefined, checks, other: undefined, serve: undefined });
  }

  document.addEventListener("submit", ({ target: form }) => {
    if (form.dataset.plan) form.elements.plan.value = JSON.stringify(edited(form));
  }, true);

  // Served volumes have no guest agent.
  document.addEventListener("change", ({ target: field }) => {
    if (field.matches("[data-machine] .start")) field.closest("tr").querySelector(".agent").disabled = field.value === "serve";
  });

  // Without the entry for all other machines, a machine that has no step is not in the plan.
  document.addEventListener("change", ({ target: field }) => {
    if (field.id !== "others-step") return;
    for (const option of field.form.querySelectorAll(".step option[data-member]")) option.text = field.value ? "With all other machines" : "Not in this plan";
  });
})();
