{{- $values := .Values.gateway }}
{{- if $values.secret }}
  {{- $command := list "pervade-gateway" "--config" "gateway.toml" "--key" "gateway.json" "--password" "gateway-password.txt" }}
  {{- $env := dict "PERVADE_RPC" "rpc-url" }}
  {{- include "pervade.workload" (dict "root" $ "name" "gateway" "values" $values "command" $command "secretEnv" $env) }}
  {{- with $values.devicePorts }}
    {{- include "pervade.externalService" (dict "root" $ "name" "gateway" "values" $values "suffix" "devices" "ports" .) }}
  {{- end }}
{{- end }}
