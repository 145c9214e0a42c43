# Reads the audit log, and prints the node that has made things at the times in MW_TIMES, if only one can have. At one
# of these times, it must have run a job in a project of the same name as the folder MW_HERE. A node can also have made
# them if any job of it ran then, or if it had used an engine in such a project before: until version 24, docker
# gives the time of a volume's last change.
function field(name) {
  if (!match($0, "\"" name "\":\"[^\"]*")) return ""
  return substr($0, RSTART + length(name) + 4, RLENGTH - length(name) - 4)
}
function project(path) {
  if (!sub(/^.*\/(for|meshwork-projects\/[0-9a-f]+)\/(p[0-9a-f]+|[a-z2-7]+\/[0-9a-f]+)\/[0-9]+\//, "", path)) return ""
  sub(/\/.*/, "", path)
  return path
}
BEGIN { split(ENVIRON["MW_TIMES"], times); here = project(ENVIRON["MW_HERE"]) }
{ job = field("job"); event = field("event"); at = substr(field("at"), 1, 19) }
event == "end" && at > ended[job] { ended[job] = at }
event == "start" {
  began[job] = at
  by[job] = field("by")
  isAlike[job] = here != "" && project(field("cwd")) == here
  usesEngine[job] = /docker|podman/
}
END {
  for (job in began) for (each in times) {
    if (began[job] > times[each]) continue
    wasRunning = !ended[job] || ended[job] >= times[each]
    if (wasRunning && isAlike[job]) maker = by[job]
    if (wasRunning || (isAlike[job] && usesEngine[job])) possible[by[job]] = 1
  }
  for (node in possible) if (node != maker) exit
  print maker
}
