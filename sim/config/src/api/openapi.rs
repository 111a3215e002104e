//! Reads OpenAPI 2.0, 3.0 and 3.1. Real descriptions are rarely valid, so unknown keys are ignored.

use super::schema::{Builder, entries, example_of, items, resolve};
use super::{Description, Endpoint, FORM, Field, Place, Shape, to_name, to_unused};
use serde_json::Value;

const METHODS: [&str; 8] = ["get", "post", "put", "patch", "delete", "options", "head", "trace"];
const OPERATIONS_MAX: usize = 5_000;
const JSON: &str = "application/json";

/// Reads a description. No endpoint gets the name of one of the `earlier` ones.
pub fn read(root: &Value, earlier: &[Endpoint]) -> Result<Description, String> {
    let version = root.get("openapi").or(root.get("swagger")).map(Value::to_string);
    if !version.is_some_and(|it| it.trim_start_matches('"').starts_with(['2', '3'])) {
        return Err("expected OpenAPI, with `swagger: \"2.0\"` or `openapi: 3.x`".to_string());
    }
    let (mut endpoints, mut operations) = (Vec::<Endpoint>::new(), Vec::new());
    let mut names = std::collections::BTreeSet::from_iter(earlier.iter().map(|it| it.name.clone()));
    for (path, item) in entries(&root["paths"]).filter(|(path, _)| !path.starts_with("x-")) {
        let (item, path) = (resolve(root, item), normalise_path(path));
        let methods = METHODS
            .into_iter()
            .filter(|it| item.as_ref().map_or(*it == "get", |item| item[it].is_object()));
        for method in methods {
            let operation = item.as_ref().map_or(&Value::Null, |item| &item[method]);
            let name =
                to_name(operation["operationId"].as_str().unwrap_or(&format!("{method} {path}")));
            let name = to_unused(&name, &|name| names.contains(name));
            names.insert(name.clone());
            let mut endpoint = Endpoint {
                name,
                method: method.to_uppercase(),
                path: path.clone(),
                ..Endpoint::default()
            };
            endpoint.problem = item
                .clone()
                .and_then(|item| read_request(root, item, operation, &mut endpoint))
                .err();
            endpoints.push(endpoint);
            operations.push(operation);
        }
        if endpoints.len() > OPERATIONS_MAX {
            return Err(format!("expected at most {OPERATIONS_MAX} operations"));
        }
    }
    if endpoints.is_empty() {
        return Err("expected an operation in `paths`".to_string());
    }
    read_links(root, &operations, &mut endpoints);
    Ok(Description::Http { endpoints, bases: read_bases(root) })
}

/// Accepts `:name`, `{name=pattern}` and a query, which some generators copy from the router.
fn normalise_path(path: &str) -> String {
    let path = path.split(['?', '#']).next().unwrap_or_default();
    let segments = path.trim_start_matches('/').split('/').map(|segment| {
        let name =
            segment.strip_prefix('{').and_then(|it| it.strip_suffix('}')?.split_once(['=', ':']));
        let name = name.map(|it| it.0).or(segment.strip_prefix(':'));
        name.map_or_else(|| format!("/{segment}"), |name| format!("/{{{name}}}"))
    });
    segments.collect()
}

fn read_bases(root: &Value) -> Vec<String> {
    let mut urls = Vec::from_iter(root["basePath"].as_str().map(String::from));
    for server in items(&root["servers"]).iter().take(8) {
        let mut url = server["url"].as_str().unwrap_or_default().to_string();
        for (name, variable) in entries(&server["variables"]) {
            url = url.replacen(
                &format!("{{{name}}}"),
                variable["default"].as_str().unwrap_or_default(),
                1,
            );
        }
        let after_scheme = url.split_once("//").map_or(&*url, |it| it.1);
        urls.extend(after_scheme.split_once('/').map(|it| it.1.to_string()));
    }
    let mut bases = Vec::new();
    for url in urls.iter().map(|it| it.trim_matches('/')).chain([""]) {
        let base = if url.is_empty() { String::new() } else { format!("/{url}") };
        if !bases.contains(&base) && base.bytes().all(|it| it.is_ascii_graphic() && it != b'{') {
            bases.push(base);
        }
    }
    bases
}

fn read_request<'a>(
    root: &'a Value,
    item: &'a Value,
    operation: &'a Value,
    endpoint: &mut Endpoint,
) -> Result<(), String> {
    if matches!(&*endpoint.method, "HEAD" | "TRACE") {
        return Err(format!("the method {} is not supported", endpoint.method));
    }
    if !endpoint.path.bytes().all(|it| it.is_ascii_graphic()) {
        return Err("its path is not percent-encoded".to_string());
    }
    let (mut builder, mut form) = (Builder::new(root), Vec::new());
    for parameter in items(&operation["parameters"]).iter().chain(items(&item["parameters"])) {
        let parameter = resolve(root, parameter)?;
        let [name, place] = ["name", "in"].map(|key| parameter[key].as_str().unwrap_or_default());
        let is_required = parameter["required"] == true || matches!(place, "path" | "body");
        let schema = parameter.get("schema").unwrap_or(parameter);
        let field = match builder.build(
            if place == "body" { "" } else { name },
            schema,
            example_of(root, parameter),
        ) {
            Err(_) if !is_required => continue,
            shape => Field { name: name.to_string(), is_required, shape: shape? },
        };
        // OpenAPI ignores these header parameters. Credentials and cookies come from the session.
        let is_managed = ["accept", "content-", "authorization", "cookie", "transfer-"]
            .iter()
            .any(|it| name.to_lowercase().starts_with(it));
        let place = match place {
            "path" => Place::Path,
            "query" => Place::Query,
            "header" if is_required && !is_managed && to_name(name) == name => Place::Header,
            "body" => {
                endpoint.body = Some((JSON.to_string(), field.shape));
                continue;
            }
            _ => {
                form.extend((place == "formData").then_some(field));
                continue;
            }
        };
        if !endpoint.parameters.iter().any(|(other, it)| *other == place && it.name == name) {
            endpoint.parameters.push((place, field));
        }
    }
    if !form.is_empty() && endpoint.body.is_none() {
        endpoint.body = Some((FORM.to_string(), Shape::Object(form)));
    }
    let content = &resolve(root, &operation["requestBody"])?["content"];
    let kinds = ["json", "*/*", FORM, "text/plain"];
    if let Some((kind, media)) =
        kinds.iter().find_map(|part| entries(content).find(|it| it.0.contains(part)))
    {
        let kind = if kind.contains(['*', '{']) { JSON } else { kind };
        endpoint.body =
            Some((kind.to_string(), builder.build("", &media["schema"], example_of(root, media))?));
    } else if let Some((kind, _)) = entries(content).next() {
        return Err(format!("a body of the type {kind} is not supported"));
    }
    Ok(())
}

/// Gives each endpoint the `links` that lead to it from a response's body or from a parameter.
fn read_links(root: &Value, operations: &[&Value], endpoints: &mut [Endpoint]) {
    for (index, operation) in operations.iter().enumerate() {
        let responses = entries(&operation["responses"]).filter_map(|it| resolve(root, it.1).ok());
        for link in
            responses.flat_map(|it| entries(&it["links"])).filter_map(|it| resolve(root, it.1).ok())
        {
            let referred =
                link["operationRef"].as_str().and_then(|it| root.pointer(it.strip_prefix('#')?));
            let is_target = |it: &&Value| match referred {
                Some(referred) => std::ptr::eq(referred, *it),
                None => it["operationId"].is_string() && it["operationId"] == link["operationId"],
            };
            let Some(target) = operations.iter().position(is_target) else { continue };
            for (parameter, expression) in entries(&link["parameters"]) {
                let expression = expression.as_str().unwrap_or_default();
                let argument = expression
                    .strip_prefix("$request.path.")
                    .map(|it| format!("/{{{}}}", to_name(it)));
                if let Some(pointer) =
                    expression.strip_prefix("$response.body#").or(argument.as_deref())
                {
                    let name = parameter.trim_start_matches("path.").trim_start_matches("query.");
                    let source = format!("{}{pointer}", endpoints[index].name);
                    endpoints[target].links.push((name.to_string(), source));
                }
            }
        }
    }
}
