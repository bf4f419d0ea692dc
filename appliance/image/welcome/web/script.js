const progress = document.getElementById("progress");

document.getElementById("setup")?.addEventListener("submit", (event) => {
  event.target.querySelector("button").disabled = true;
  progress.textContent = "The appliance is preparing its disk and starting its services. This can take a minute.";
});

document.getElementById("copy")?.addEventListener("click", async () => {
  const token = document.getElementById("join-token");
  token.select();
  progress.textContent = await navigator.clipboard.writeText(token.value).then(() => "The token is copied.", () => "Press Ctrl+C to copy it.");
});

// A reload then opens the console, instead of sending the form to it.
if (document.getElementById("done")) history.replaceState(null, "", "/");
