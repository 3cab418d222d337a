{{- range $name, $values := .Values.sinks }}
  {{- $command := list "pervade" "sink" "run" "--name" $name }}
  {{- $env := dict "PERVADE_RPC" "rpc-url" "PERVADE_SINK_URL" "sink-url" }}
  {{- include "pervade.workload" (dict "root" $ "name" (print "sink-" $name) "values" $values "command" $command "secretEnv" $env) }}
{{- end }}
