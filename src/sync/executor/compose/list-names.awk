# Reads the YAML of a compose project, and prints each of its names as a word such as volume.app_data.

# An external network is left out: it is meant to be shared, has no data, and compose never removes it.
function endEntry() { if (!isExternal) printf "%s", networks; networks = isExternal = "" }
/^(  )?[^ ]/ { endEntry() }
/^[a-z]/ { section = $1; kind = "" }
/^name:/ { kind = "project" }
/^volumes:/ { kind = "volume" }
/^networks:/ { kind = "network" }
# Without quotes and braces, a value is the word after its key. A variable keeps its dollar sign.
{ sub(/#.*/, ""); gsub(/[$][{]/, "$"); gsub(/[{},"\047\r]/, " ") }
{
  for (at = 1; at < NF; at++) {
    if ($at == "name:" && kind == "network") networks = networks "network." $(at + 1) "\n"
    else if ($at == "name:" && kind) print kind "." $(at + 1)
    if ($at == "external:" && $(at + 1) == "true") isExternal = 1
    if ($at == "container_name:") print "container." $(at + 1)
    if ($at == "published:") print "port." $(at + 1)
  }
}
section != "services:" { next }
/^  [^ ]/ { service = substr($1, 1, length($1) - 1) }
/^    build:/ { built[service] = 1 }
/^    image:/ { images[service] = $2 ~ /:[^\/]*$/ ? $2 : $2 ":latest" }
# An image counts if the project builds it: for this service, or for another one under a name such as app-web.
END {
  endEntry()
  for (service in images) for (other in built)
    if (other == service || images[service] ~ "^[^/]+[-_]" other ":latest$") print "image." images[service]
}
