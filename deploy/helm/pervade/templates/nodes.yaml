{{- if not (or .Values.tls.secret .Values.tls.encryptedNetwork) }}
  {{- fail "JSON-RPC would carry API keys and private readings in plain text; set tls.secret to a Secret with tls.crt, tls.key and ca.crt, or tls.encryptedNetwork if a service mesh encrypts the traffic" }}
{{- end }}

{{- $nodes := dict "validator" .Values.validator }}
{{- if .Values.second.secret }}
  {{- if eq .Values.second.secret .Values.validator.secret }}
    {{- fail "second.secret would run the validator's key twice; use the files from `pervade member second-node`" }}
  {{- end }}
  {{- $_ := set $nodes "second" .Values.second }}
{{- end }}

{{- range $name, $values := $nodes }}
  {{- $p2p := $values.ports.p2p }}
  {{- $rpc := toString $values.ports.rpc }}
  {{- $command := list "pervade" "node" "--config" "node.toml" "--port" (toString $p2p) }}
  {{- $command = concat $command (list "--http.addr" "0.0.0.0" "--http.port" $rpc "--ws.addr" "0.0.0.0" "--ws.port" $rpc) }}
  {{- /* Every request needs a key, so the node can accept all the names that a Service has. */}}
  {{- $command = concat $command (list "--rpc.auth" "--http.vhosts" "*") }}
  {{- if $.Values.tls.secret }}
    {{- $command = concat $command (list "--rpc.tls-cert" "/etc/pervade-tls/tls.crt" "--rpc.tls-key" "/etc/pervade-tls/tls.key") }}
  {{- end }}
  {{- include "pervade.workload" (dict "root" $ "name" $name "values" $values "command" $command "isNode" true) }}

  {{- $ports := list (dict "name" "tcp" "port" $p2p "protocol" "TCP") (dict "name" "quic" "port" $p2p "protocol" "UDP") }}
  {{- include "pervade.externalService" (dict "root" $ "name" $name "values" $values "suffix" "p2p" "ports" $ports) }}
{{- end }}
